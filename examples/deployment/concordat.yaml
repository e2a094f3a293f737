# One file for all coordinators: NODE says which one this is.
cluster: shop
node: ${NODE}
data: /data
listen: 0.0.0.0:7400
members:
  - { id: 1, address: "node1:7400" }
  - { id: 2, address: "node2:7400" }
  - { id: 3, address: "node3:7400" }
resources:
  - { name: flights, kind: postgres, url: "${FLIGHTS_URL}" }
  - { name: hotels, kind: postgres, url: "${HOTELS_URL}" }
tls: { key: "/tls/node${NODE}.key", cert: "/tls/node${NODE}.crt", ca: /tls/fleet-ca.crt }
access: { coordinator: ["node*"], application: [shop], operator: [admin] }
metrics: { listen: 0.0.0.0:7481 }
http: { listen: 0.0.0.0:7480 }
