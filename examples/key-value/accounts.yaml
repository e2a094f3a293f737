# A key-value store: concordat participant kv --config accounts.yaml
cluster: trips # the fleet's cluster id
name: accounts # the name that applications use; only one process may have it
data: ./accounts # its log and data, on a persistent disk
listen: 127.0.0.1:7500 # for applications; any address other than loopback needs tls with ca
coordinators: ["${COORDINATOR_1}", "${COORDINATOR_2}", "${COORDINATOR_3}"]
rules: # constraints; a transaction that violates one aborts
  - { kind: notBelowZero, prefix: balance/ }
  - { kind: unique, prefix: mail/ }
