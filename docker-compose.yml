# Three nodes of one cluster; `docker-compose` 1.29 and `docker compose` both take it.
#
#   docker compose up -d --build        then http://127.0.0.1:8080, :8081 and :8082
#   echo COMPOSE_PROFILES=more >>.env   five nodes from the next `up` on; `four` gives four, and
#                                       `observe` a dashboard on http://127.0.0.1:3000
#   docker compose --profile all down --volumes     the end of it, with all data but the backups
#
# With the profile in .env, a plain `down` and `up` cover all nodes. `up -d node4` and `--profile more`
# work too, but Compose does not remember them. docs/run/compose.md has the rest.
#
# With COMPOSE_FILE=docker-compose.yml:deploy/secure.yml in the environment, clients need TLS and tokens.
# With deploy/backup.yml in that list, the cluster saves every change to the directory _backups.
# With deploy/etcd.yml in that list, the nodes serve etcd's API too, on :2379 and up.
# scripts/compose-update.sh gives such a change to a running cluster, one node at a time.
#
# The ports are published on loopback. With deploy/secure.yml, PUBLISH_ON=0.0.0.0 opens those of the nodes to the
# network. To use an image that is there already, set SETT_IMAGE and leave out --build.

# The containers have no privileges, and write only to their volumes.
x-sett: &sett
  image: ${SETT_IMAGE:-sett:dev}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *sett
  restart: unless-stopped
  mem_limit: 512m
  stop_grace_period: 30s
  depends_on:
    secret:
      condition: service_completed_successfully
    certificates:
      condition: service_completed_successfully
    init:
      condition: service_started

# One start line for all, first and later starts alike. Other nodes find a node by
# its service name, whatever address the network gave it.
x-environment: &environment
  # Clients need no token. They come from the host's loopback, but to a container that looks like another machine.
  SETT_INSECURE: "true"
  # It names node4 and node5 too, because after a loss only they may have the data.
  SETT_JOIN: node1:7946,node2:7946,node3:7946,node4:7946,node5:7946
  SETT_CLUSTER_SECRET_FILE: /secret/cluster
  # An `up` without its profile leaves node4 out, and the quorum would count it for ever. Three voters always stay.
  SETT_DEMOTE_DEAD_AFTER: 30s
  SETT_LOG_FORMAT: text
  # For commands in the container, such as a restore from a pipe. Its files may be bigger than the memory.
  TMPDIR: /data
  # For the health check and Prometheus. The port is not published.
  SETT_PROBE_ADDR: 0.0.0.0:8090

services:
  # Makes the secret with which the nodes recognize each other, and keeps it at later starts.
  secret:
    <<: *sett
    # Only this service builds the image, because Compose v2 builds all at once, and their exports would collide.
    # The others depend on it, because Compose 1.29 would pull the image for a service that comes earlier.
    # It is also the only one that initializes the new volume.
    build:
      context: .
      args:
        GO_IMAGE: ${GO_IMAGE:-golang:1.26-bookworm}
    command: ["secret", "new", "--file", "/secret/cluster"]
    volumes: ["secret:/secret"]

  # Forms the cluster, once. Nodes that lose their volumes later wait, and serve no empty store.
  # `docker compose run --rm init --nodes 3` forms a new one on purpose.
  init:
    <<: *sett
    entrypoint: ["/sett", "init", "node1", "--no-context"]
    command: ["--nodes", "3", "--once", "/secret/formed"]
    volumes: ["secret:/secret"]
    healthcheck: {disable: true}
    # It starts before node1. Meanwhile, the host's DNS must not answer for that name.
    dns: [127.0.0.1]
    depends_on:
      secret:
        condition: service_completed_successfully

  # This service has no container. It makes `up` wait for init, whose exit `up --wait` would otherwise take for a crash.
  checks:
    <<: *sett
    scale: 0
    depends_on:
      init:
        condition: service_completed_successfully
    # Compose rejects another PUBLISH_ON, because that volume is not defined. deploy/secure.yml replaces this mount.
    # It can't have PUBLISH_ON to itself: a second file only adds ports, and 0.0.0.0 collides with 127.0.0.1.
    volumes:
      - {type: volume, source: "add-secure.yml-to-publish-on-${PUBLISH_ON:-127.0.0.1}", target: /publish}

  # deploy/tls.yml and deploy/backup.yml give these two their work. They are listed here so that a `down` without those
  # files removes their containers.
  certificates:
    <<: *sett
    command: ["version"]
    depends_on: &after-secret
      secret:
        condition: service_started
  backups:
    <<: *sett
    scale: 0
    depends_on: *after-secret

  node1:
    <<: *node
    hostname: node1
    environment:
      <<: *environment
      SETT_HTTP_ADVERTISE: node1:8080
      SETT_RAFT_ADVERTISE: node1:7000
      SETT_GOSSIP_ADVERTISE: node1:7946
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE1_PORT:-8080}:8080"]
    volumes: ["node1:/data", "secret:/secret:ro"]

  node2:
    <<: *node
    hostname: node2
    environment:
      <<: *environment
      SETT_HTTP_ADVERTISE: node2:8080
      SETT_RAFT_ADVERTISE: node2:7000
      SETT_GOSSIP_ADVERTISE: node2:7946
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE2_PORT:-8081}:8080"]
    volumes: ["node2:/data", "secret:/secret:ro"]

  node3:
    <<: *node
    hostname: node3
    environment:
      <<: *environment
      SETT_HTTP_ADVERTISE: node3:8080
      SETT_RAFT_ADVERTISE: node3:7000
      SETT_GOSSIP_ADVERTISE: node3:7946
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE3_PORT:-8082}:8080"]
    volumes: ["node3:/data", "secret:/secret:ro"]

  node4:
    <<: *node
    profiles: ["four", "more", "all"]
    hostname: node4
    environment:
      <<: *environment
      SETT_HTTP_ADVERTISE: node4:8080
      SETT_RAFT_ADVERTISE: node4:7000
      SETT_GOSSIP_ADVERTISE: node4:7946
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE4_PORT:-8083}:8080"]
    volumes: ["node4:/data", "secret:/secret:ro"]

  node5:
    <<: *node
    profiles: ["more", "all"]
    hostname: node5
    environment:
      <<: *environment
      SETT_HTTP_ADVERTISE: node5:8080
      SETT_RAFT_ADVERTISE: node5:7000
      SETT_GOSSIP_ADVERTISE: node5:7946
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE5_PORT:-8084}:8080"]
    volumes: ["node5:/data", "secret:/secret:ro"]

  # These two keep their data only as long as their containers, because docker-compose 1.29
  # would create named volumes without the profile as well.
  prometheus:
    profiles: ["observe", "all"]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.15.0}
    restart: unless-stopped
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    volumes: ["./deploy/observe:/etc/prometheus:ro"]

  grafana:
    profiles: ["observe", "all"]
    image: ${GRAFANA_IMAGE:-grafana/grafana:13.1.0}
    restart: unless-stopped
    environment:
      # Everybody who reaches the port can read. There is no account that could change anything.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/provisioning/dashboards/sett.json
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./deploy/observe/grafana/datasources:/etc/grafana/provisioning/datasources:ro
      - ./deploy/observe/grafana/dashboards:/etc/grafana/provisioning/dashboards:ro

volumes:
  add-secure.yml-to-publish-on-127.0.0.1: # stays empty
  secret:
  node1:
  node2:
  node3:
  node4:
  node5:
