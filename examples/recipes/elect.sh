# Campaigns in the election "scheduler" as $NAME. While it leads, it writes the key "schedule" every second.
set -euo pipefail
source "$(dirname "$0")/call.sh"

lease=$(call POST /v1/leases '{"ttl":"15s"}' | jq -r .id)

renew() {
  call POST "/v1/leases/$lease/renew" >/dev/null
}

# Each request waits only briefly, because the lease needs its renewals meanwhile.
held=
while [ -z "$held" ]; do
  renew
  held=$(call POST "/v1/elections/scheduler?lease=$lease&timeout=3s" "$NAME" lock-held not-holder)
done

txn=$(jq --arg name "$NAME" '{"if": [.], "then": [{put: {key: "schedule", value: $name}}]}' <<<"$held")
while true; do
  renew
  call POST /v1/txn "$txn" | jq '.succeeded or error("lost the leadership")' >/dev/null
  sleep 1
done
