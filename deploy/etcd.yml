# etcd's API for the nodes of docker-compose.yml, on 127.0.0.1:2379 and up:
#
#   export COMPOSE_FILE=docker-compose.yml:deploy/etcd.yml
#   docker compose up -d --build
#   etcdctl --endpoints 127.0.0.1:2379,127.0.0.1:2380,127.0.0.1:2381 put greeting hello
#
# Some clients replace their endpoints by those of the member list. It names the published ports on
# ETCD_HOST, so set that if the clients run on another machine. Those also need deploy/secure.yml and PUBLISH_ON.

services:
  node1:
    environment:
      SETT_ETCD_ADDR: 0.0.0.0:2379
      SETT_ETCD_ADVERTISE: ${ETCD_HOST:-127.0.0.1}:${NODE1_ETCD_PORT:-2379}
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE1_ETCD_PORT:-2379}:2379"]
  node2:
    environment:
      SETT_ETCD_ADDR: 0.0.0.0:2379
      SETT_ETCD_ADVERTISE: ${ETCD_HOST:-127.0.0.1}:${NODE2_ETCD_PORT:-2380}
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE2_ETCD_PORT:-2380}:2379"]
  node3:
    environment:
      SETT_ETCD_ADDR: 0.0.0.0:2379
      SETT_ETCD_ADVERTISE: ${ETCD_HOST:-127.0.0.1}:${NODE3_ETCD_PORT:-2381}
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE3_ETCD_PORT:-2381}:2379"]
  node4:
    environment:
      SETT_ETCD_ADDR: 0.0.0.0:2379
      SETT_ETCD_ADVERTISE: ${ETCD_HOST:-127.0.0.1}:${NODE4_ETCD_PORT:-2382}
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE4_ETCD_PORT:-2382}:2379"]
  node5:
    environment:
      SETT_ETCD_ADDR: 0.0.0.0:2379
      SETT_ETCD_ADVERTISE: ${ETCD_HOST:-127.0.0.1}:${NODE5_ETCD_PORT:-2383}
    ports: ["${PUBLISH_ON:-127.0.0.1}:${NODE5_ETCD_PORT:-2383}:2379"]
