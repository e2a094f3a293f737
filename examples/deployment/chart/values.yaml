# helm install concordat examples/deployment/chart --set image=YOUR_REGISTRY/concordat:0.5.0
# First make the two secrets, as the first lines of ../kubernetes.yaml say.
# After a change of `databases` or of a role: `kubectl rollout restart statefulset concordat`.

# The fleet's name: part of every branch's name in the databases, so never change it.
cluster: shop
image: concordat
# For a private registry: [{ name: my-registry }].
imagePullSecrets: []
# The number of the coordinator in each pod, by its place. When a volume is lost, its pod needs a number that was never used, with
# `join: true`: [1, 2, 4].
nodes: [1, 2, 3]
join: false
# The databases that applications use. Each URL is a key of the secret `databaseSecret`.
databases:
  - { name: flights, kind: postgres, url: FLIGHTS_URL }
  - { name: hotels, kind: postgres, url: HOTELS_URL }
databaseSecret: concordat-databases
# The certificates: fleet-ca.crt, and a pair for each pod.
tlsSecret: concordat-tls
# The DNS domain of the Kubernetes cluster, for the HTTP gateway's names.
clusterDomain: cluster.local
# The names of the certificates that have each role. Others are refused.
applications: [shop]
participants: []
viewers: []
operators: [admin]
# The size of each volume. An upgrade does not resize volumes: it keeps the old size, and prints the commands that resize them.
storage: 5Gi
# The cluster's default class when empty. An upgrade keeps the old class.
storageClass: ""
resources: { requests: { cpu: 500m, memory: 256Mi }, limits: { memory: 1Gi } }
nodeSelector: {}
tolerations: []
# When empty, the pods are spread over Kubernetes nodes. A list replaces that rule, and `labelSelector` defaults to this release's pods:
# [{ maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule }].
topologySpreadConstraints: []
