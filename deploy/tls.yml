# TLS for the clients of docker-compose.yml, without tokens. deploy/secure.yml has both.
#
#   export COMPOSE_FILE=docker-compose.yml:deploy/tls.yml
#   docker compose up -d --build
#   docker cp "$(docker compose ps -q node1)":/secret/certs/ca.pem .
#   sett status --cacert ca.pem --endpoints https://127.0.0.1:8080

x-node: &node
  environment:
    SETT_TLS_CERT: /secret/certs/server.pem
    SETT_TLS_KEY: /secret/certs/server-key.pem
    # For the health check, and for client commands in the container. Prometheus needs no change: it scrapes probe-addr.
    SETT_ENDPOINTS: https://127.0.0.1:8080
    SETT_CACERT: /secret/certs/ca.pem

services:
  # Makes new certificates at each start. The authority stays.
  certificates:
    command: ["cert", "/secret/certs", localhost, 127.0.0.1, node1, node2, node3, node4, node5]
    volumes: ["secret:/secret"]

  init:
    environment:
      SETT_CLUSTER_SECRET_FILE: /secret/cluster

  node1: *node
  node2: *node
  node3: *node
  node4: *node
  node5: *node
