# TLS and tokens for the nodes of docker-compose.yml, from the first request:
#
#   echo COMPOSE_FILE=docker-compose.yml:deploy/secure.yml >>.env
#   docker compose up -d
#   docker compose exec node1 sett init       logs that container in
#
# PUBLISH_ON=0.0.0.0 opens the nodes' ports to the network. docs/run/compose.md shows how clients connect.

x-node: &node
  environment:
    SETT_SECURE: "true"
    SETT_INSECURE: "false"
    # sett init waits for all nodes of this list.
    SETT_JOIN: node1:7946,node2:7946,node3:7946
    # The names under which other machines reach the published ports.
    SETT_TLS_NAMES: ${TLS_NAMES:-localhost}
    # For the context that sett init stores in the container.
    XDG_CONFIG_HOME: /data/config

services:
  init:
    environment:
      SETT_CLUSTER_SECRET_FILE: /secret/cluster
  # Allows any PUBLISH_ON.
  checks:
    volumes: [{type: volume, source: secret, target: /publish}]

  node1: *node
  node2: *node
  node3: *node
  node4: *node
  node5: *node
