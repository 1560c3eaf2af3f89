#!/usr/bin/env bash
# The container test. It builds the image, runs the cluster of docker-compose.yml with TLS
# and tokens, under its own project name and ports, and injects faults under load. At the end
# it verifies that no acknowledged write was lost, and removes everything that it created.
# Before that it runs the commands of docs/run/compose.md, loses all volumes, and upgrades from the last release.
#
# Needs docker, docker-compose (or docker compose) and go. LIMIT is its time limit in
# seconds. COMPOSE="docker-compose" or "docker compose" selects one if both exist.
# BINARY=FILE uses that binary (static, for Linux) instead of compiling one.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD

limit=${LIMIT:-840}
if [ -z "${SMOKE_INNER:-}" ]; then
  exec timeout --signal=TERM --kill-after=60 "$limit" env SMOKE_INNER=1 bash "$0" "$@"
fi

if [ -z "${COMPOSE:-}" ]; then
  if docker compose version >/dev/null 2>&1; then COMPOSE="docker compose"; else COMPOSE="docker-compose"; fi
fi
read -r -a compose <<<"$COMPOSE"

project=settsmoke$$
work=$(mktemp -d)
load_pid=
export COMPOSE_PROJECT_NAME=$project SETT_IMAGE=sett:$project GO_IMAGE=toolchain:$project COMPOSE_FILE=docker-compose.yml:deploy/tls.yml
export COMPOSE XDG_CONFIG_HOME=$work/config
# Beside other tests, the containers may stand still for long. So each wait is only a bound for a hang, also in smoke.
export SETT_TIMEOUT=3m COMPOSE_HTTP_TIMEOUT=180
unset COMPOSE_PROFILES SETT_ENDPOINTS SETT_CONTEXT

cleanup() {
  rc=$?
  trap - EXIT
  trap '' INT TERM
  set +e
  if [ $rc -ne 0 ]; then
    echo "FAIL  compose smoke, after ${SECONDS}s (exit $rc)"
    for c in $(docker ps -aq --filter "label=com.docker.compose.project=$project"); do
      echo "--- $(docker inspect -f '{{.Name}} {{.State.Status}} exit={{.State.ExitCode}} oom={{.State.OOMKilled}}' "$c")"
      docker logs --tail 40 "$c" 2>&1
    done
    [ -f "$work/load.log" ] && { echo "--- load"; tail -n 20 "$work/load.log"; }
  fi
  [ -n "$load_pid" ] && kill -KILL "$load_pid" 2>/dev/null && wait "$load_pid" 2>/dev/null
  # Selecting by label works with any compose version and after any failure.
  docker ps -aq --filter "label=com.docker.compose.project=$project" | xargs -r docker rm -fv >/dev/null
  docker volume ls -q --filter "label=com.docker.compose.project=$project" | xargs -r docker volume rm -f >/dev/null
  docker network ls -q --filter "label=com.docker.compose.project=$project" | xargs -r docker network rm >/dev/null
  docker rmi -f "sett:$project" "sett:$project-old" ${new_image:+"$new_image"} >/dev/null 2>&1
  docker images -q --filter "label=sett.smoke=$project" | xargs -r docker rmi -f >/dev/null 2>&1
  rm -rf "$work" # without root, the nodes' backups stay
  exit $rc
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'echo "FAIL  exceeded the limit of ${limit}s"; exit 124' TERM

pass() { printf 'PASS  %-62s %4ss\n' "$1" "$SECONDS"; }
smoke() { "$work/smoke" "$@"; }
sett=("$work/context/bin/sett")
# Waits for 40 more acknowledged writes. At 200/s that takes a fraction of a second.
goes_on() { smoke -file "$work/ledger" -n 40 progress; }
address_of() { docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$(id_of "$1")"; }
id_of() { docker ps -aq --filter "label=com.docker.compose.project=$project" --filter "label=com.docker.compose.service=$1"; }
quietly() { "$@" >"$work/last.log" 2>&1 </dev/null || { cat "$work/last.log" >&2; exit 1; }; }
is() { [ "$2" = "$3" ] || { echo "$1: got '$2', want '$3'" >&2; exit 1; }; }
# left COMMAND… lists the objects of the project with a command of docker.
left() { docker "$@" -q --filter "label=com.docker.compose.project=$project"; }
await_health() {
  for _ in $(seq 600); do
    health=$(docker inspect -f '{{.State.Health.Status}}' "$(id_of "$1")")
    [ "$health" = healthy ] && return
    sleep 0.3
  done
  echo "$1 is $health: $(docker inspect -f '{{json .State.Health.Log}}' "$(id_of "$1")")" >&2
  exit 1
}

echo "compose smoke: project $project, $("${compose[@]}" version --short 2>/dev/null || echo unknown) ($COMPOSE)"

mkdir -p "$work/context/bin" "$work/context/deploy"
cp -RP deploy/image "$work/context/deploy"
cp LICENSE "$work/context"
if [ -n "${BINARY:-}" ]; then
  cp "$BINARY" "$work/context/bin/sett"
else
  CGO_ENABLED=0 go build -trimpath -o "$work/context/bin/sett" ./cmd/sett
fi
CGO_ENABLED=0 go build -o "$work/smoke" ./scripts/smoke
docker build --target prebuilt --tag "$SETT_IMAGE" --file Dockerfile "$work/context" >"$work/build.log" 2>&1 ||
  { cat "$work/build.log" >&2; exit 1; }
user=$(docker image inspect -f '{{.Config.User}}' "$SETT_IMAGE")
case "$user" in ""|0|0:*|root*) echo "the image runs as root ('$user')" >&2; exit 1 ;; esac
pass "image built from scratch, runs as $user"
docker run --rm --network none --entrypoint /usr/local/bin/etcd "$SETT_IMAGE" --version | grep '^etcd Version' >/dev/null || exit 1
pass "the image has the program etcd"

shown=$(printf 'data-dir: /tmp/from-file\ninsecure: true\n' |
  docker run --rm -i --network none --entrypoint sett "$SETT_IMAGE" serve --config /dev/stdin --print-config)
grep -q '^data-dir .*/tmp/from-file' <<<"$shown" && grep -q '^raft-addr .*0\.0\.0\.0:7000' <<<"$shown" || { echo "$shown" >&2; exit 1; }
pass "sett is on the image's PATH, and a configuration file overrides the image's defaults"

coproc reserved { exec "$work/smoke" -n 5 ports; } # it ends with this script
mapfile -t -n 5 ports <&"${reserved[0]}"
export NODE1_PORT=${ports[0]} NODE2_PORT=${ports[1]} NODE3_PORT=${ports[2]} NODE4_PORT=${ports[3]} NODE5_PORT=${ports[4]}
urls=()
for p in "${ports[@]:0:4}"; do urls+=("https://127.0.0.1:$p"); done
three=("${urls[@]:0:3}")
url_of() { echo "${urls[${1#node} - 1]}"; }

# up --build, on a machine that has no image of Sett. Instead of the Go toolchain, the build gets an image that
# holds the binary already and skips each RUN. The name of the new image points to an unused port of this test, so a service
# that tries to pull it fails at once.
cp "$work/smoke" "$work/context"
docker build --tag "$GO_IMAGE" --file - "$work/context" >"$work/build.log" 2>&1 <<EOF || { cat "$work/build.log" >&2; exit 1; }
FROM scratch
LABEL sett.smoke=$project
COPY smoke /smoke
COPY bin/sett /out/sett
SHELL ["/smoke", "true"]
EOF
new_image=127.0.0.1:$NODE5_PORT/sett:$project
# The rest runs in a copy, which has a .env of its own.
mkdir "$work/clone"
cp -RP Dockerfile .dockerignore docker-compose.yml LICENSE go.mod go.sum deploy "$work/clone"
cd "$work/clone"
# After down and up, nodes call their former addresses. With a fixed subnet, those stay in the test's own network.
docker network create --label "com.docker.compose.project=$project" "$project-free" >/dev/null
subnet=$(docker network inspect -f '{{(index .IPAM.Config 0).Subnet}}' "$project-free")
docker network rm "$project-free" >/dev/null
printf '\nnetworks: {default: {ipam: {config: [{subnet: %s}]}}}\n' "$subnet" >>docker-compose.yml
# The README's commands, as they stand there. The image of `make image` is built above.
readme=$(sed -n '/^make image$/,/^```$/p' "$root/README.md" | sed "1d; \$d; s|^docker-compose|$COMPOSE|")
quietly env -u COMPOSE_FILE PATH="$work/context/bin:$PATH" SETT_ENDPOINTS="127.0.0.1:$NODE1_PORT" bash -ec "$readme"
is "writes of the README" "$(grep -c '^created at revision' "$work/last.log")" 1
is "containers and volumes after the README" "$(left ps -a)$(left volume ls)" ""
pass "the commands of the README"

# published FILES prints the addresses of all published ports, if PUBLISH_ON asks for the network.
published() {
  COMPOSE_FILE=docker-compose.yml$1 COMPOSE_PROFILES=all PUBLISH_ON=0.0.0.0 "${compose[@]}" config 2>&1 |
    sed -nE 's/.*(add-secure.yml)-to-publish-on-0.*/\1/p; s/^ *- ([0-9.]+):.*/\1/p; s/^ *host_ip: //p' | sort | uniq -c | xargs
}
for files in "" :deploy/{tls,etcd,backup}.yml; do is "PUBLISH_ON with '$files'" "$(published "$files")" "1 add-secure.yml"; done
is "PUBLISH_ON with secure.yml" "$(published :deploy/secure.yml:deploy/etcd.yml)" "10 0.0.0.0 2 127.0.0.1"
pass "only deploy/secure.yml publishes beyond loopback, and only the nodes"

plain=("${urls[@]/https/http}")
with_backup=("${compose[@]}" -f docker-compose.yml -f deploy/backup.yml)
inside() { docker exec -e SETT_TIMEOUT "$(id_of node1)" sett "$@"; }
# lose_volumes UP… deletes the nodes' volumes. Nodes that this command starts again must wait.
lose_volumes() {
  quietly "${compose[@]}" down
  quietly docker volume rm "$project"_node{1,2,3}
  quietly "$@"
  is "init's refusals after the loss" "$(docker logs "$(id_of init)" 2>&1 | grep -c 'formed before')" 1
  until [[ $(inside health 2>&1) == *"sett init"* ]]; do sleep 0.3; done
}
(
  unset COMPOSE_FILE
  bash "$root/scripts/last-release.sh" "$work/old"
  cd "$work/old"
  quietly docker build --target prebuilt --tag "$SETT_IMAGE-old" .
  quietly env SETT_IMAGE="$SETT_IMAGE-old" "${with_backup[@]}" up -d
  quietly inside backup --now
  earlier=$(inside put old 1 --output raw)
  quietly inside put old 2
  until inside snapshot verify /backups --revision "$earlier" >/dev/null 2>&1; do sleep 0.5; done

  cp -RP "$root"/{docker-compose.yml,deploy} .
  quietly docker cp "$(id_of node1)":/backups _backups
  quietly bash "$root/scripts/compose-update.sh" -f docker-compose.yml -f deploy/backup.yml
  is "the value after the upgrade" "$("${sett[@]}" get old --endpoints "${plain[0]}")" 2
  quietly inside snapshot verify /backups --revision "$earlier"
  revision=$(inside put new 3 --output raw)
  until inside snapshot verify /backups --revision "$revision" >/dev/null 2>&1; do sleep 0.5; done
  pass "upgraded from the last release, with its data and backups"

  lose_volumes "${with_backup[@]}" up -d
  quietly "${compose[@]}" run --rm -T init --nodes 3
  quietly inside restore /backups --with-setup
  is "the restored values" "$(inside get old) $(inside get new)" "2 3"
  quietly "${compose[@]}" down --volumes
  quietly docker volume rm "${project}_backups"
  pass "nodes without their volumes wait; formed on purpose, and restored"
)
(
  unset COMPOSE_FILE
  export SETT_IMAGE=$new_image
  quietly "${compose[@]}" up -d --build
  smoke -n 3 voters "${plain[@]:0:3}"
  pass "up --build without an image"

  echo COMPOSE_PROFILES=four >>.env
  quietly "${compose[@]}" up -d
  smoke -n 4 voters "${plain[@]}"
  quietly inside put first 1
  quietly "${compose[@]}" down
  is "containers after down" "$(left ps -a)" ""
  quietly "${compose[@]}" up -d
  smoke ready "${plain[@]}"
  smoke -n 4 voters "${plain[@]}"
  quietly "${sett[@]}" snapshot rolling --compose compose-backups
  quietly "${sett[@]}" snapshot rolling-restore --compose compose-backups --dry-run
  pass "grown to four nodes; down and up leave no voter gone"

  docker events --filter "label=com.docker.compose.project=$project" \
    --format '{{index .Actor.Attributes "com.docker.compose.service"}} {{.Action}}' >"$work/events" 2>&1 &
  events_pid=$!
  trap 'kill "$events_pid"' EXIT
  quietly bash "$root/scripts/compose-update.sh" -f docker-compose.yml -f deploy/backup.yml
  # Only the first "healthy" after a restart counts, because a check that a busy machine has failed brings another one.
  events=$(awk '{ n = substr($1, 5) } $1 !~ /^node/ { next }
    $NF == "die" { down[n] = 1; print n ":die" }
    $NF == "healthy" && down[n] { down[n] = 0; print n ":healthy" }' "$work/events" | xargs)
  events=${events% 4:healthy}
  is "the order of the restarts" "${events#*1:die }" "1:healthy 2:die 2:healthy 3:die 3:healthy 4:die"
  pass "deploy/backup.yml added, one node at a time"

  quietly inside backup --now
  revision=$(inside put second 2 --output raw)
  until inside snapshot verify /backups --revision "$revision" >/dev/null 2>&1; do sleep 0.5; done
  rm .env
  quietly "${with_backup[@]}" --profile all down --volumes
  is "containers and volumes after the loss" "$(left ps -a)$(left volume ls)" ""
  quietly "${with_backup[@]}" up -d
  smoke ready "${plain[@]:0:3}"
  is "keys after the loss" "$(inside ls)" ""
  quietly "${compose[@]}" exec -T node1 sett restore /backups --with-setup
  is "the restored values" "$(inside get first) $(inside get second)" "1 2"
  quietly "${with_backup[@]}" --profile all down --volumes
  is "containers and volumes at the end" "$(left ps -a)$(left volume ls)" ""
  pass "the backups have survived down --volumes, and are restored"

  guide=$(sed -n '/^## TLS and tokens/,/^## Changing/p' "$root/docs/run/compose.md" | sed -n '/^```sh/,/^```$/p' |
    sed "/^\`/d; s|docker compose|$COMPOSE|; s| exec | exec -T |; s|^bin/sett|${sett[*]}|" |
    sed "s|:8080|:$NODE1_PORT|; s|:8081|:$NODE2_PORT|; s|:8082|:$NODE3_PORT|")
  quietly bash -ec "$guide"
  is "the value on the host" "$(tail -n 1 "$work/last.log")" hello
  is "refusals without a token" "$("${sett[@]}" get greeting --token= 2>&1 | grep -c 'needs a valid token')" 1
  is "refusals to drop TLS" "$(bash "$root/scripts/compose-update.sh" -f docker-compose.yml 2>&1 | grep -c TLS)" 1
  await_health node1
  quietly "${sett[@]}" snapshot rolling --compose secure-backups
  quietly "${sett[@]}" snapshot rolling-restore --compose secure-backups --dry-run
  quietly docker stop "$(id_of node1)"
  is "the value on the host without node1" "$("${sett[@]}" get greeting)" hello
  lose_volumes "${compose[@]}" up -d
  quietly "${compose[@]}" run --rm -T init --nodes 3
  await_health node1
  rm -r .env "$XDG_CONFIG_HOME"
  quietly "${compose[@]}" down --volumes
  pass "deploy/secure.yml, with sett init in a container and on the host"
)
docker rmi "$new_image" "$SETT_IMAGE" "$SETT_IMAGE-old" >/dev/null

SETT_IMAGE=$new_image
quietly "${compose[@]}" up -d --build
pass "up --build without an image: $COMPOSE_FILE"
# The access of all clients below.
docker cp "$("${compose[@]}" ps -q node1):/secret/certs/ca.pem" "$work" >/dev/null
export SETT_CACERT=$work/ca.pem
smoke ready "${three[@]}"
SETT_TOKEN=$("${sett[@]}" auth enable --endpoints "${urls[0]}")
export SETT_TOKEN
smoke -n 3 voters "${three[@]}"
pass "three nodes formed a cluster and are ready; requests need a token"

for n in node1 node2 node3; do
  privileges=$(docker inspect -f '{{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}} {{.HostConfig.SecurityOpt}}' "$(id_of $n)")
  [ "$privileges" = "true [ALL] [no-new-privileges:true]" ] || { echo "$n runs with: $privileges" >&2; exit 1; }
done
pass "no container has capabilities, or can write to its image"

smoke everywhere "${three[@]}"
pass "a write through each node is read through every node"

for n in node1 node2 node3; do await_health $n; done
pass "the health check inside each container says healthy"

"$work/smoke" -file "$work/ledger" load "${three[@]}" >"$work/load.log" 2>&1 &
load_pid=$!
until [ -e "$work/ledger" ]; do kill -0 "$load_pid"; sleep 0.1; done
goes_on
pass "load runs"

leader=$(smoke leader "${three[@]}")
docker kill --signal KILL "$(id_of "$leader")" >/dev/null
goes_on
now=$(smoke -not "$leader" leader "${three[@]}")
pass "leader $leader killed; $now leads and writes go on"

docker start "$(id_of "$leader")" >/dev/null
smoke ready "$(url_of "$leader")"
smoke -n 3 voters "${three[@]}"
goes_on
pass "$leader started again and came back by itself"

cut=$(smoke leader "${three[@]}")
network=$(docker network ls -q --filter "label=com.docker.compose.project=$project")
docker network disconnect "$network" "$(id_of "$cut")"
goes_on
now=$(smoke -not "$cut" leader "${three[@]}")
pass "leader $cut cut off the network; $now leads and writes go on"

docker network connect --alias "$cut" "$network" "$(id_of "$cut")"
smoke ready "$(url_of "$cut")"
smoke -n 3 voters "${three[@]}"
goes_on
pass "network healed; $cut is back"

"${compose[@]}" up -d --no-build node4 >"$work/up.log" 2>&1 || { cat "$work/up.log" >&2; exit 1; }
smoke ready "${urls[@]}"
smoke -n 4 voters "${urls[@]}"
goes_on
pass "a fourth node joined and became a voter"

for n in node1 node2 node3 node4; do
  docker restart -t 25 "$(id_of "$n")" >/dev/null
  smoke ready "$(url_of "$n")"
  goes_on
done
smoke -n 4 voters "${urls[@]}"
pass "all four restarted one by one under load"

# A node of another cluster takes the address of a stopped node. The stopped node then
# returns on a new address, and the others find a node of another cluster on the old one.
moved=node2
before=$(address_of $moved)
docker stop -t 25 "$(id_of $moved)" >/dev/null
outsider=$(docker run -d --label "com.docker.compose.project=$project" --label "com.docker.compose.service=outsider" \
  --network "$network" --env SETT_CLUSTER_NAME=outsider --env SETT_INSECURE=true "$SETT_IMAGE")
docker start "$(id_of $moved)" >/dev/null
after=$(address_of $moved)
[ "$before" != "$after" ] || { echo "$moved got its old address $before back, so the test did not run" >&2; exit 1; }
smoke ready "$(url_of $moved)"
smoke -n 4 voters "${urls[@]}"
docker rm -fv "$outsider" >/dev/null
goes_on
pass "$moved moved from $before to $after and was found again"

for n in node1 node2 node3 node4; do
  [ "$(docker inspect -f '{{.State.OOMKilled}}' "$(id_of "$n")")" = false ] || { echo "$n reached its memory limit" >&2; exit 1; }
done

kill -TERM "$load_pid"
wait "$load_pid" || { cat "$work/load.log" >&2; exit 1; }
load_pid=
cat "$work/load.log"
smoke -file "$work/ledger" verify "${urls[@]}"
pass "no acknowledged write was lost; all four nodes are equal"

# Other containers take the addresses of all stopped nodes. There is one more, for the gap that the move has left.
addresses() { for n in node1 node2 node3 node4; do address_of $n; done; }
before=$(addresses)
mapfile -t nodes < <(for n in node1 node2 node3 node4; do id_of $n; done)
docker kill "${nodes[@]}" >/dev/null
for _ in 1 2 3 4 5; do
  docker run -d --label "com.docker.compose.project=$project" --label "com.docker.compose.service=outsider" \
    --network "$network" --env SETT_CLUSTER_NAME=outsider --env SETT_INSECURE=true "$SETT_IMAGE" >/dev/null
done
docker start "${nodes[@]}" >/dev/null
is "addresses that stayed in use" "$(addresses | grep -cxF "$before")" 0
smoke ready "${urls[@]}"
smoke -n 4 voters "${urls[@]}"
smoke -file "$work/ledger" verify "${urls[@]}"
id_of outsider | xargs docker rm -fv >/dev/null
pass "all four nodes returned on new addresses, with their data"

# The stock client writes and reads all the time. None of its calls may fail.
export SETT_ENDPOINTS="${urls[0]},${urls[1]},${urls[2]},${urls[3]}"
"$work/smoke" -rate 50 steady "${urls[@]}" >"$work/steady.log" 2>&1 &
load_pid=$!
"${sett[@]}" snapshot rolling "$work/backups" >/dev/null
pass "a backup of every node, all with the same content"

# The new containers must get deploy/tls.yml, the image and their ports, although only the old ones name them.
export -n COMPOSE_FILE SETT_IMAGE NODE1_PORT
"${sett[@]}" snapshot rolling-restore --compose --limit 5m --state-dir "$work/state" \
  "$(ls "$work"/backups/node1-*)" >"$work/restore.log" 2>&1 ||
  { cat "$work/restore.log" >&2; exit 1; }
is "the last line" "$(tail -n 1 "$work/restore.log")" "sett: the rolling restore is complete"
kill -TERM "$load_pid" || true # it ends early if a call has failed
wait "$load_pid" || { cat "$work/steady.log" >&2; exit 1; }
load_pid=
cat "$work/restore.log" "$work/steady.log"
smoke -n 4 voters "${urls[@]}"
# Through a pipe into a container, whose root file system is read-only.
differences=$(docker exec -i -e SETT_TIMEOUT -e SETT_TOKEN "$(id_of node1)" sett snapshot restore --dry-run - <"$(ls "$work"/backups/node1-*)")
if grep '"smoke/"' <<<"$differences"; then
  echo "the restored keys differ from the backup" >&2
  exit 1
fi
"${sett[@]}" snapshot rolling "$work/backups" >/dev/null
pass "restored, and every disk replaced, without a failed request"

quietly "${compose[@]}" --profile all down --volumes
is "containers and volumes after a down without deploy/tls.yml" "$(left ps -a)$(left volume ls)" ""
pass "a plain down removes everything"
