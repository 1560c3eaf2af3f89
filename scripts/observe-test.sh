#!/usr/bin/env bash
# The test of deploy/observe. It starts a cluster and a Prometheus on loopback, and checks that
# each alert fires when it should, and that each panel of the dashboard has data. Grafana is not
# tested.
#
# Needs go. On Debian it installs curl and jq if they are missing, and takes Prometheus from
# Debian's package. BINARY=FILE uses that sett instead of compiling one. The exit status is 77 if
# a tool is missing.
set -euo pipefail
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

promtool check config deploy/observe/prometheus.yml
promtool test rules deploy/observe/alerts_test.yml
pass "the configuration is valid, and each alert fires when it should"

# await WHAT COMMAND…: repeats the command until it succeeds. All waits together take 50 s at most.
deadline=$((SECONDS + 50))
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

"$sett" dev --http-base 0 --data-dir "$work/data" >"$work/sett.log" 2>&1 &
pids+=($!)
await "the cluster takes writes" grep -q Ctrl-C "$work/sett.log"
mapfile -t nodes < <(sed -n 's/^ *sett status --endpoints //p' "$work/sett.log" | tr , '\n')

mkdir "$work/observe"
cp deploy/observe/*.yml "$work/observe"
sed -i -e 's/_interval: .*/_interval: 1s/' -e "s|node1:8080|${nodes[0]#http://}|" \
  -e "s|node2:8080|${nodes[1]#http://}|" -e "s|node3:8080|${nodes[2]#http://}|" "$work/observe/prometheus.yml"
prometheus --config.file="$work/observe/prometheus.yml" --storage.tsdb.path="$work/tsdb" \
  --web.listen-address=127.0.0.1:0 >"$work/prometheus.log" 2>&1 &
pids+=($!)
address() { grep -om 1 'address=127.0.0.1:[1-9][0-9]*' "$work/prometheus.log"; }
await "Prometheus listens" address >"$work/address"
prometheus=http://$(sed 's/address=//' "$work/address")

# ask PATH FILTER [CURL-OPTION…]: asks Prometheus, and reports whether the response fits the filter.
ask() {
  curl -s --max-time 5 --get "${@:3}" "$prometheus/api/v1/$1" >"$work/response" && jq -e "$2" "$work/response" >/dev/null
}
await "all nodes are scraped" ask targets '.data.activeTargets | length == 3 and all(.health == "up")'
pass "Prometheus scrapes three nodes"

# The requests that the dashboard shows: a write, a read and an error.
send_requests() {
  curl -s --max-time 5 -X PUT --data-binary value "${nodes[0]}/v1/kv/key"
  curl -s --max-time 5 "${nodes[1]}/v1/kv/key" "${nodes[2]}/v1/kv/missing" >/dev/null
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
  '[.data.groups[].rules[]] | length > 0 and all(.health == "ok" and .state == "inactive")'
pass "no alert is active in a healthy cluster"
