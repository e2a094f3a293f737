# helm install concordat examples/deployment/chart --set image=registry.example.com/concordat:0.4.0
# First make the two secrets, as the first lines of ../kubernetes.yaml say.
# After a change of `databases` or `operators`: `kubectl rollout restart statefulset concordat`.

# The fleet's name: part of every branch's name in the databases, so never change it.
cluster: shop
image: concordat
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
# Whose certificates may change the fleet.
operators: [admin]
storage: 5Gi
# The cluster's default class when empty.
storageClass: ""
resources: { requests: { cpu: 500m, memory: 256Mi }, limits: { memory: 1Gi } }
