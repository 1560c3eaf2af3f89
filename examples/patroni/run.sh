#!/bin/sh
# Runs one PostgreSQL server under Patroni, with Sett in place of etcd.
set -eu
address=${1:?usage: run.sh ADDRESS DIRECTORY} dir=${2:?usage: run.sh ADDRESS DIRECTORY}
: "${SETT_ENDPOINTS:?must be the URLs of the etcd-addr of the nodes}"
: "${PATRONI_SUPERUSER_PASSWORD:?must be set}" "${PATRONI_REPLICATION_PASSWORD:?must be set}"
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)

set -a # export all that follows
PATRONI_ETCD3_PROTOCOL=${SETT_ENDPOINTS%%://*}
PATRONI_ETCD3_HOSTS=$(echo "$SETT_ENDPOINTS" | sed -E 's|https?://||g')
PATRONI_NAME=$address
PATRONI_RESTAPI_LISTEN=${PATRONI_RESTAPI_LISTEN:-$address:8008}
PATRONI_RESTAPI_CONNECT_ADDRESS=$PATRONI_RESTAPI_LISTEN
PATRONI_POSTGRESQL_LISTEN=${PATRONI_POSTGRESQL_LISTEN:-$address:5432}
PATRONI_POSTGRESQL_CONNECT_ADDRESS=$PATRONI_POSTGRESQL_LISTEN
PATRONI_POSTGRESQL_DATA_DIR=$dir/data
PATRONI_POSTGRESQL_PGPASS=$dir/pgpass
exec patroni "$(dirname "$0")"
