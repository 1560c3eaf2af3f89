#!/usr/bin/env bash
# The test of deploy/observe. It starts a cluster with TLS and tokens on loopback, and a Prometheus
# for each configuration. It checks that both scrape all nodes, that each alert fires when it should,
# and that each panel of the dashboard has data. Grafana is not tested.
#
# Needs go. On Debian it installs curl and jq if they are missing, and takes Prometheus from
# Debian's package. BINARY=FILE uses that sett instead of compiling one. The exit status is 77 if
# a tool is missing.
set -euo pipefail
unset SETT_BACKUP_TARGET SETT_CONFIG # they may name a real bucket
export AWS_EC2_METADATA_DISABLED=true
cd "$(dirname "$0")/.."

work=$(mktemp -d)
pids=()

cleanup() {
  rc=$?
  trap - EXIT
  trap '' INT TERM
  set +e
  if [ $rc -ne 0 ] && [ $rc -ne 77 ]; then
    echo "FAIL  observe test, after ${SECONDS}s (exit $rc)"
    tail -n 20 "$work"/*.log 2>/dev/null
  fi
  for pid in "${pids[@]}"; do kill "$pid" && wait "$pid"; done 2>/dev/null
  rm -rf "$work"
  exit $rc
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

pass() { printf 'PASS  %-62s %4ss\n' "$1" "$SECONDS"; }
missing() { echo "$1 is missing and could not be installed"; exit 77; }

# debian ARGUMENT…: runs apt-get, and once more with a fresh list of packages if that fails.
debian() { apt-get -qq "$@" || { apt-get -qq update && apt-get -qq "$@"; }; }

for tool in curl jq; do
  command -v $tool >/dev/null || debian install -y --no-install-recommends $tool >/dev/null || missing $tool
done
if ! command -v prometheus >/dev/null || ! command -v promtool >/dev/null; then
  # The package is unpacked and not installed, because installing it starts a service.
  (cd "$work" && debian download prometheus && dpkg-deb -x prometheus_*.deb prometheus) >"$work/fetch.log" 2>&1 ||
    { cat "$work/fetch.log"; missing prometheus; }
  PATH=$work/prometheus/usr/bin:$PATH
fi
sett=${BINARY:-$work/sett}
[ -n "${BINARY:-}" ] || CGO_ENABLED=0 go build -o "$sett" ./cmd/sett
pass "prepared, $(prometheus --version 2>&1 | sed -n '1s/ (.*//p')"

promtool test rules deploy/observe/alerts_test.yml
pass "each alert fires when it should"

# await WHAT COMMAND…: repeats the command until it succeeds. All waits together take 150 s at most.
deadline=$((SECONDS + 150))
touch "$work/response"
await() {
  local what=$1
  shift
  until "$@"; do
    if [ $SECONDS -ge $deadline ]; then
      echo "waited in vain: $what" >&2
      head -c 2000 "$work/response" >&2
      echo >&2
      exit 1
    fi
    sleep 0.2
  done
}

# start ID FLAG…: starts a node, and notes its addresses.
nodes=() probes=()
start() {
  local log=$work/$1.log
  "$sett" serve --id "$1" --data-dir "$work/$1" --log-format json --http-addr 127.0.0.1:0 --probe-addr 127.0.0.1:0 \
    --raft-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --cluster-secret-file "$work/secret" --ignore-advice all \
    --tls-cert "$work/certs/server.pem" --tls-key "$work/certs/server-key.pem" "${@:2}" >"$log" 2>&1 &
  pids+=($!)
  await "$1 starts" grep -qs '"node started"' "$log"
  nodes+=("$(logged "$1" "node started" http)")
  probes+=("$(logged "$1" "serving probes and metrics" addr)")
}
# logged ID MESSAGE KEY: prints a value of a line in a node's log.
logged() { grep -m 1 "\"$2\"" "$work/$1.log" | jq -r ".$3"; }
is_ready() { SETT_PROBE_ADDR=$1 "$sett" health >"$work/response" 2>&1; }

"$sett" secret new --file "$work/secret" >"$work/setup.log" 2>&1
"$sett" cert "$work/certs" 127.0.0.1 >>"$work/setup.log" 2>&1
start node1
"$sett" init "${nodes[0]}" --cacert "$work/certs/ca.pem" --no-context >>"$work/setup.log" 2>&1
seed=$(logged node1 "node started" gossip)
start node2 --join "$seed"
start node3 --join "$seed"
for probe in "${probes[@]}"; do await "$probe is ready" is_ready "$probe"; done

token=
admin() { SETT_TOKEN=$token "$sett" "$@" --endpoints "https://${nodes[0]}" --cacert "$work/certs/ca.pem" 2>>"$work/setup.log"; }
token=$(admin auth enable)
mkdir "$work/observe"
cp deploy/observe/*.yml "$work/certs/ca.pem" "$work/observe"
admin policy put metrics --cluster debug >/dev/null
admin token create prometheus --policy metrics >"$work/observe/token"
request() { curl -s --max-time 5 --cacert "$work/certs/ca.pem" "$@"; }
[ "$(request -o /dev/null -w '%{http_code}' "https://${nodes[0]}/metrics")" = 401 ]
pass "the cluster requires TLS and a token"

# scrape NAME PORT ADDRESS…: starts a Prometheus with NAME.yml, whose targets on PORT become the addresses.
scrape() {
  local config=$work/observe/$1.yml
  grep -q "\"node1:$2\", \"node2:$2\", \"node3:$2\"" "$config" || { echo "$1.yml does not scrape port $2 of docker-compose.yml"; exit 1; }
  promtool check config "$config"
  sed -i -e 's/_interval: .*/_interval: 1s/' -e "s|node1:$2|$3|" -e "s|node2:$2|$4|" -e "s|node3:$2|$5|" "$config"
  prometheus --config.file="$config" --storage.tsdb.path="$work/$1" --web.listen-address=127.0.0.1:0 >"$work/$1.log" 2>&1 &
  pids+=($!)
}
scrape prometheus-tls 8080 "${nodes[@]}"
scrape prometheus "$(sed -n 's/^ *SETT_PROBE_ADDR: .*://p' docker-compose.yml)" "${probes[@]}"

# ask PATH FILTER [CURL-OPTION…]: asks the Prometheus at $prometheus, and reports whether the response fits the filter.
ask() {
  curl -s --max-time 5 --get "${@:3}" "$prometheus/api/v1/$1" >"$work/response" && jq -e "$2" "$work/response" >/dev/null
}
address() { grep -som 1 'address=127.0.0.1:[1-9][0-9]*' "$work/$1.log"; }
for name in prometheus-tls prometheus; do
  await "Prometheus listens" address $name >"$work/address"
  prometheus=http://$(sed 's/address=//' "$work/address")
  await "$name.yml scrapes all nodes" ask targets '.data.activeTargets | length == 3 and all(.health == "up")'
  pass "$name.yml scrapes three nodes"
done

# The requests that the dashboard shows: a write, a read and an error.
send_requests() {
  request -H "Authorization: Bearer $token" -X PUT --data-binary value "https://${nodes[0]}/v1/kv/key"
  request -H "Authorization: Bearer $token" "https://${nodes[1]}/v1/kv/key" "https://${nodes[2]}/v1/kv/missing" >/dev/null
}
has_data() {
  send_requests
  ask query '.data.result | any(.value[1] != "NaN")' --data-urlencode "query=$1"
}
jq -r '.panels[] | .title as $title | .targets[] | $title, .expr' deploy/observe/grafana/dashboards/sett.json >"$work/panels"
queries=0
while read -r title && read -r expr; do
  # Grafana replaces this variable with four scrape intervals or more.
  await "the panel '$title' has data: $expr" has_data "${expr//\$__rate_interval/10s}"
  queries=$((queries + 1))
done <"$work/panels"
[ $queries -gt 0 ]
pass "all $queries queries of the dashboard return data"

await "no alert is active, and every rule can be evaluated" ask rules \
  '[.data.groups[].rules[]] | length > 0 and all(.health == "ok" and .alerts == [])'
pass "no alert is active in a healthy cluster"
