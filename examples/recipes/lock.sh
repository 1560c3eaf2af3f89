# Doubles the number at the key "balance" under the lock "accounting".
set -euo pipefail
source "$(dirname "$0")/call.sh"

lease=$(call POST /v1/leases '{"ttl":"30s"}' | jq -r .id)
trap 'call DELETE "/v1/leases/$lease"' EXIT # releases the lock
held=$(call POST "/v1/locks/accounting?lease=$lease")

balance=$(call GET /v1/kv/balance)
txn=$(jq --arg balance "$balance" '{
  "if": [.],
  "then": [{put: {key: "balance", value: ($balance | tonumber * 2 | tostring)}}]
}' <<<"$held")
call POST /v1/txn "$txn" | jq '.succeeded or error("lost the lock")' >/dev/null
