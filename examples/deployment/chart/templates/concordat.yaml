apiVersion: v1
kind: ConfigMap
metadata: { name: {{ .Release.Name }} }
data:
  concordat.yaml: |
    cluster: {{ .Values.cluster }}
    # When a volume is lost, its pod needs a number that was never used: `concordat-3: 4`, with `join: true`.
    node: { {{- range $at, $node := .Values.nodes }}{{ if $at }},{{ end }} {{ $.Release.Name }}-{{ add1 $at }}: {{ $node }}{{ end }} }
    data: /data
    listen: 0.0.0.0:7400
    {{- if .Values.join }}
    join: true
    {{- end }}
    members:
      {{- range $at, $node := .Values.nodes }}
      - { id: {{ $node }}, address: "{{ $.Release.Name }}-{{ add1 $at }}.{{ $.Release.Name }}:7400" }
      {{- end }}
    resources:
      {{- range .Values.databases }}
      - { name: {{ .name }}, kind: {{ .kind }}, url: "${{ "{" }}{{ .url }}}" }
      {{- end }}
    tls: { key: "/tls/${HOSTNAME}.key", cert: "/tls/${HOSTNAME}.crt", ca: /tls/fleet-ca.crt }
    access:
      coordinator: ["{{ .Release.Name }}-*"]
      application: {{ toJson .Values.applications }}
      participant: {{ toJson .Values.participants }}
      viewer: {{ toJson .Values.viewers }}
      operator: {{ toJson .Values.operators }}
    metrics: { listen: 0.0.0.0:7481 }
    http:
      listen: 0.0.0.0:7480
      # The names of the service and of this pod, also as callers in other namespaces write them. The certificates need them too.
      names:
        - {{ .Release.Name }}
        - {{ .Release.Name }}.${NAMESPACE:-default}
        - {{ .Release.Name }}.${NAMESPACE:-default}.svc
        - {{ .Release.Name }}.${NAMESPACE:-default}.svc.{{ .Values.clusterDomain }}
        - ${HOSTNAME}.{{ .Release.Name }}.${NAMESPACE:-default}
        - ${HOSTNAME}.{{ .Release.Name }}.${NAMESPACE:-default}.svc
        - ${HOSTNAME}.{{ .Release.Name }}.${NAMESPACE:-default}.svc.{{ .Values.clusterDomain }}
---
apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }} }
spec:
  clusterIP: None
  # Coordinators must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: concordat, port: 7400 }
    - { name: console, port: 7480 }
    - { name: metrics, port: 7481 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: {{ .Release.Name }} }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: {{ .Release.Name }} } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: {{ .Release.Name }} }
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ len .Values.nodes }}
  # The first pod ends in -1, like its coordinator.
  ordinals: { start: 1 }
  # None is ready before two of them run.
  podManagementPolicy: Parallel
  # A node id belongs to its data for ever, so the data stays when the set is deleted or made smaller.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector: { matchLabels: { app: {{ .Release.Name }} } }
  template:
    metadata: { labels: { app: {{ .Release.Name }} } }
    spec:
      # A coordinator that is told to stop may wait for the others, for 30 s at most.
      terminationGracePeriodSeconds: 45
      securityContext:
        { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- $ownPods := dict "matchLabels" (dict "app" .Release.Name) }}
        {{- range .Values.topologySpreadConstraints }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $ownPods) | toJson }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a tainted node, such as the control plane, counts as empty, and can keep a pod from being scheduled.
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: {{ .Release.Name }} } }
        {{- end }}
      containers:
        - name: concordat
          image: {{ .Values.image }}
          env: [{ name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }]
          envFrom: [{ secretRef: { name: {{ .Values.databaseSecret }} } }]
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
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: config, mountPath: /etc/concordat, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: {{ .Values.tlsSecret }}, defaultMode: 0440 } }
        - { name: config, configMap: { name: {{ .Release.Name }} } }
  {{- $claim := include "concordat.claimTemplate" . | fromJson }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOncePod]
        {{- with $claim.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $claim.storage }} } }
