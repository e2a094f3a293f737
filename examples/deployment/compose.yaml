# Three coordinators with mutual TLS, and two databases. From this folder: docker compose up --build
# Applications use the network `shop_default`. This prints a link to the console of node 1:
#   docker compose exec node1 /nodejs/bin/node /app/node_modules/concordat/bin/cli/main.js console https://localhost:7480 \
#     --tls-ca /tls/fleet-ca.crt --tls-cert /tls/admin.crt --tls-key /tls/admin.key
# All nodes share one volume with all keys. In production, give each only its own pair and fleet-ca.crt.
name: shop

services:
  certificates:
    build: { context: ../.., dockerfile: examples/deployment/Dockerfile }
    image: concordat
    command: [certificates, --renew, /tls, "node1=node1,localhost", node2=node2, node3=node3, shop, admin]
    volumes: ["tls:/tls"]

  node1: &node
    image: concordat
    # The first service builds it. An image of that name in a registry is a stranger's.
    pull_policy: never
    environment: &environment
      NODE: 1
      FLIGHTS_URL: postgres://postgres:secret@flights:5432/postgres
      HOTELS_URL: postgres://postgres:secret@hotels:5432/postgres
    volumes:
      - ./concordat.yaml:/etc/concordat/concordat.yaml:ro
      - tls:/tls:ro
      - data1:/data
    ports: ["127.0.0.1:7480:7480"]
    depends_on:
      certificates: { condition: service_completed_successfully }
      flights: { condition: service_healthy }
      hotels: { condition: service_healthy }
    restart: on-failure
    # A coordinator that is told to stop may wait for the others, for 30 s at most.
    stop_grace_period: 45s

  node2:
    <<: *node
    environment: { <<: *environment, NODE: 2 }
    volumes: ["./concordat.yaml:/etc/concordat/concordat.yaml:ro", "tls:/tls:ro", "data2:/data"]
    ports: []

  node3:
    <<: *node
    environment: { <<: *environment, NODE: 3 }
    volumes: ["./concordat.yaml:/etc/concordat/concordat.yaml:ro", "tls:/tls:ro", "data3:/data"]
    ports: []

  flights: &postgres
    image: postgres:17
    # Without this setting no transaction can be prepared.
    command: [postgres, -c, max_prepared_transactions=64]
    environment: { POSTGRES_PASSWORD: secret }
    volumes: ["flights:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, -U, postgres]
      interval: 2s
      retries: 30

  hotels:
    <<: *postgres
    volumes: ["hotels:/var/lib/postgresql/data"]

volumes: { tls: {}, data1: {}, data2: {}, data3: {}, flights: {}, hotels: {} }
