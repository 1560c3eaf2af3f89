#!/usr/bin/env bash
# Restores a backup into a running cluster, and then replaces the disk of every node, one at a time, the leader last.
# Requests of clients that retry do not fail.
#
#   scripts/rolling-restore.sh FILE [INCREMENT…]
#
# SETT is the command line, "sett" by default; SETT_ENDPOINTS names the nodes. REPLACE is a command that gets the id of a
# node: it must stop the node, empty its data directory, and start it again. By default the nodes are services of
# docker-compose.yml, each with a volume of its name. A node may take LIMIT seconds until it votes again, 600 by default.
set -euo pipefail
[ $# -gt 0 ] || { sed -n '2,11s/^# \{0,1\}//p' "$0" >&2; exit 2; }
read -r -a sett <<<"${SETT:-sett}"
limit=${LIMIT:-600}

in_compose() {
  local compose=(docker-compose) node=$1 volume
  if [ -n "${COMPOSE:-}" ]; then read -r -a compose <<<"$COMPOSE"; elif docker compose version >/dev/null 2>&1; then compose=(docker compose); fi
  volume=$(docker inspect -f '{{range .Mounts}}{{if eq .Destination "/data"}}{{.Name}}{{end}}{{end}}' "$("${compose[@]}" ps -q "$node")")
  "${compose[@]}" rm --stop --force "$node" >/dev/null
  docker volume rm "$volume" >/dev/null
  "${compose[@]}" up -d --no-build --no-deps "$node" >/dev/null
}

# members prints id, role, vote and state of every member.
members() { "${sett[@]}" members | awk 'NR > 1 { print $1, $2, $3, $4 }'; }

votes() { members | grep -q "^$1 [a-z]* yes alive$"; }

"${sett[@]}" snapshot restore "$@"
before=$(members)
if grep -qv ' yes alive$' <<<"$before"; then
  printf 'The data is restored. No disk was replaced, because not all members are alive voters:\n%s\n' "$before" >&2
  exit 1
fi
for node in $(awk '$2 != "leader" { print $1 }' <<<"$before") $(awk '$2 == "leader" { print $1 }' <<<"$before"); do
  start=$SECONDS
  if members | grep -q "^$node leader "; then
    "${sett[@]}" transfer-leader
  fi
  "${sett[@]}" remove "$node"
  if [ -n "${REPLACE:-}" ]; then $REPLACE "$node"; else in_compose "$node"; fi
  until votes "$node"; do
    if [ $((SECONDS - start)) -gt "$limit" ]; then
      echo "$node does not vote again after $limit s; look at its log. The other nodes are as they were." >&2
      exit 1
    fi
    sleep 0.5
  done
  echo "$node has a new disk and votes again, after $((SECONDS - start)) s"
done
