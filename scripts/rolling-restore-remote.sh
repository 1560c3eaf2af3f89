#!/usr/bin/env bash
# The rolling restore for a SETT that runs in a container or on another machine, or is of version 0.1.0. Such a command
# can't replace the disks, so this loop does. It has no dry run, and can't continue after an interruption.
#
# Call scripts/rolling-restore.sh, which has the arguments and the variables.
set -euo pipefail
read -r -a sett <<<"${SETT:-sett}"
limit=${LIMIT:-600}

label() { docker inspect -f "{{index .Config.Labels \"com.docker.compose.project.$2\"}}" "$1"; }

# files_of prints the files from which Compose has made a container, as a value of COMPOSE_FILE. It prints nothing if
# one is gone.
files_of() {
  local dir names name all=
  dir=$(label "$1" working_dir)
  IFS=, read -r -a names <<<"$(label "$1" config_files)"
  for name in "${names[@]}"; do
    [[ $name == /* ]] || name=$dir/$name
    [ -f "$name" ] || return 0
    all+=${all:+:}$name
  done
  echo "$all"
}

in_compose() (
  local compose=(docker-compose) node=$1 container volume files
  if [ -n "${COMPOSE:-}" ]; then read -r -a compose <<<"$COMPOSE"; elif docker compose version >/dev/null 2>&1; then compose=(docker compose); fi
  container=$("${compose[@]}" ps -q "$node")
  volume=$(docker inspect -f '{{range .Mounts}}{{if eq .Destination "/data"}}{{.Name}}{{end}}{{end}}' "$container")
  files=$(files_of "$container")
  [ -z "$files" ] || export COMPOSE_FILE=$files # or the new container would lack TLS and backups
  "${compose[@]}" rm --stop --force "$node" >/dev/null
  docker volume rm "$volume" >/dev/null
  "${compose[@]}" up -d --no-build --no-deps "$node" >/dev/null
)

# members prints id, role, vote and state of every member.
members() { "${sett[@]}" members | awk 'NR > 1 { print $1, $2, $3, $4 }'; }

votes() { members | grep -q "^$1 [a-z]* yes alive$"; }

restore=(snapshot restore) check=true
for arg; do
  if [ "$arg" = --new-settings ]; then check=false; else restore+=("$arg"); fi
done
if $check && grep -Eq '"bootstrap_expect": ?1,' <<<"$("${sett[@]}" status --output json </dev/null)"; then
  echo "Nothing was changed: a node has bootstrap-expect 1, so with an empty disk it would form a second cluster." \
    "Restart it with join instead, or give --new-settings if REPLACE does that." >&2
  exit 1
fi

"${sett[@]}" "${restore[@]}"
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
