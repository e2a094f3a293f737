# Three coordinators on Kubernetes 1.31 or newer. First make the certificates and the two secrets:
#   ns=default   # the coordinators' namespace
#   hosts() { echo "$1,$1.$ns,$1.$ns.svc,$1.$ns.svc.cluster.local"; }
#   pod() { echo "$1=$(hosts "$1.concordat"),$(hosts concordat),localhost"; }
#   concordat certificates ./tls "$(pod concordat-1)" "$(pod concordat-2)" "$(pod concordat-3)" shop admin
#   mv ./tls/fleet-ca.key ./tls/admin.* ./tls/shop.* /somewhere/safe
#   kubectl create secret generic concordat-tls --from-file=./tls
#   kubectl create secret generic concordat-databases --from-literal=FLIGHTS_URL=… --from-literal=HOTELS_URL=…
# Applications in another namespace list all three coordinators, `concordat-1.concordat.<namespace>.svc:7400` and so on, because they
# cannot resolve the names in `members`. The HTTP gateway is at https://concordat.<namespace>.svc:7480.
# A link to the console: `kubectl port-forward concordat-1 7480`, then `concordat console https://localhost:7480` with admin's files.
# Coordinators read their configuration at the start. After a change: `kubectl rollout restart statefulset concordat`.
apiVersion: v1
kind: ConfigMap
metadata: { name: concordat }
data:
  concordat.yaml: |
    cluster: shop
    # When a volume is lost, its pod needs a number that was never used: `concordat-3: 4`, with `join: true`.
    node: { concordat-1: 1, concordat-2: 2, concordat-3: 3 }
    data: /data
    listen: 0.0.0.0:7400
    members:
      - { id: 1, address: "concordat-1.concordat:7400" }
      - { id: 2, address: "concordat-2.concordat:7400" }
      - { id: 3, address: "concordat-3.concordat:7400" }
    resources:
      - { name: flights, kind: postgres, url: "${FLIGHTS_URL}" }
      - { name: hotels, kind: postgres, url: "${HOTELS_URL}" }
    tls: { key: "/tls/${HOSTNAME}.key", cert: "/tls/${HOSTNAME}.crt", ca: /tls/fleet-ca.crt }
    access:
      coordinator: ["concordat-*"]
      application: ["shop"]
      participant: []
      viewer: []
      operator: ["admin"]
    metrics: { listen: 0.0.0.0:7481 }
    http:
      listen: 0.0.0.0:7480
      # The names of the service and of this pod, also as callers in other namespaces write them. The certificates need them too.
      names:
        - concordat
        - concordat.${NAMESPACE:-default}
        - concordat.${NAMESPACE:-default}.svc
        - concordat.${NAMESPACE:-default}.svc.cluster.local
        - ${HOSTNAME}.concordat.${NAMESPACE:-default}
        - ${HOSTNAME}.concordat.${NAMESPACE:-default}.svc
        - ${HOSTNAME}.concordat.${NAMESPACE:-default}.svc.cluster.local
---
apiVersion: v1
kind: Service
metadata: { name: concordat }
spec:
  clusterIP: None
  # Coordinators must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: concordat }
  ports:
    - { name: concordat, port: 7400 }
    - { name: console, port: 7480 }
    - { name: metrics, port: 7481 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: concordat }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: concordat } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: concordat }
spec:
  serviceName: concordat
  replicas: 3
  # The first pod is concordat-1, like its coordinator.
  ordinals: { start: 1 }
  # None is ready before two of them run.
  podManagementPolicy: Parallel
  # A node id belongs to its data for ever, so the data stays when the set is deleted or made smaller.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector: { matchLabels: { app: concordat } }
  template:
    metadata: { labels: { app: concordat } }
    spec:
      # A coordinator that is told to stop may wait for the others, for 30 s at most.
      terminationGracePeriodSeconds: 45
      securityContext:
        { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a tainted node, such as the control plane, counts as empty, and can keep a pod from being scheduled.
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: concordat } }
      containers:
        - name: concordat
          image: concordat
          env: [{ name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }]
          envFrom: [{ secretRef: { name: concordat-databases } }]
          ports:
            - { name: concordat, containerPort: 7400 }
            - { name: console, containerPort: 7480 }
            - { name: metrics, containerPort: 7481 }
          # A restart fixes neither a lost majority nor a full disk, so /livez does not look at them.
          livenessProbe:
            { httpGet: { path: /livez, port: metrics }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
          # A rolling update goes on when the coordinator has caught up.
          readinessProbe: { httpGet: { path: /readyz, port: metrics }, periodSeconds: 2 }
          securityContext:
            { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 500m, memory: 256Mi }, limits: { memory: 1Gi } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: config, mountPath: /etc/concordat, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: concordat-tls, defaultMode: 0440 } }
        - { name: config, configMap: { name: concordat } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOncePod], resources: { requests: { storage: 5Gi } } }
