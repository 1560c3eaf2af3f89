#!/usr/bin/env bash
# Gives the nodes of a running Compose project their changed files or image, one node at a time, so that writes go on.
# A plain `up -d` would restart all of them together.
#
#   bash scripts/compose-update.sh [OPTIONS OF COMPOSE, such as -f FILE]
#
# Run it in the project's directory. It restarts a node only while all others are healthy, and waits LIMIT seconds for
# that, 120 by default. COMPOSE is the command line of Compose.
set -euo pipefail

fail() { echo "compose-update: $*" >&2; exit 1; }

limit=${LIMIT:-120}
[[ $limit =~ ^[1-9][0-9]*$ ]] || fail "LIMIT is '$limit'; want a number of seconds"
if [ -z "${COMPOSE:-}" ]; then
  if docker compose version >/dev/null 2>&1; then COMPOSE="docker compose"; else COMPOSE=docker-compose; fi
fi
read -r -a compose <<<"$COMPOSE"
compose+=("$@")

label=com.docker.compose
containers=$("${compose[@]}" ps -q)
[ -n "$containers" ] || fail "the project has no containers; start it with up -d"
project=$(docker inspect -f "{{index .Config.Labels \"$label.project\"}}" "${containers%%$'\n'*}")

# nodes [OPTIONS OF docker ps] lists the services of the nodes that have a container, whatever their profile.
nodes() {
  docker ps "$@" --filter "label=$label.project=$project" --filter "label=$label.oneoff=False" \
    --format "{{.Label \"$label.service\"}}" | sed -n '/^node/p' | sort
}

all=$(nodes --all)
[ -n "$all" ] || fail "the project $project has no nodes"
# A node without a container may still be a voter.
gone=$(comm -23 <("${compose[@]}" config --services | sed -n '/^node[123]$/p' | sort) <(echo "$all") | xargs)
[ -z "$gone" ] || fail "these nodes have no container: $gone; start them with up -d --no-recreate"

# -f replaces the list in COMPOSE_FILE, and so easily drops the file with TLS.
next=$("${compose[@]}" config)
now=$(xargs docker inspect -f '{{.Config.Env}}' <<<"$containers")
if [[ $now =~ SETT_(SECURE|TLS_CERT)= && ! $next =~ SETT_(SECURE|TLS_CERT): ]]; then
  fail "the nodes would lose TLS; add -f deploy/secure.yml or -f deploy/tls.yml, or use up -d if you intend that"
fi

await_all() {
  local end=$((SECONDS + limit)) missing
  while missing=$(comm -23 <(echo "$all") <(nodes --filter health=healthy) | xargs) && [ -n "$missing" ]; do
    [ "$SECONDS" -lt "$end" ] || fail "not healthy after ${limit}s: $missing; no further node is restarted"
    sleep 0.3
  done
}

# A change that has broken one node can be taken back, because that node gets the new files first.
broken=$(comm -23 <(echo "$all") <(nodes --filter health=healthy))
[ -z "$broken" ] || [ "$(wc -l <<<"$broken")" -gt 1 ] || "${compose[@]}" up -d --no-build "$broken"

for node in $all; do
  await_all
  "${compose[@]}" up -d --no-build "$node"
done
await_all
# This waits until init has recorded that there is a cluster.
[[ $next != *" checks:"* ]] || "${compose[@]}" up -d --no-build checks
echo "compose-update: all nodes are up to date and healthy"
