# Allows the user in its argument three calls in the hour that begins with the first.
set -euo pipefail
source "$(dirname "$0")/call.sh"

key=$(jq -rn --arg key "rate/$1" '$key | @uri')
count=$(call POST "/v1/kv?key=$key&op=incr&max=3&ttl=1h" "" out-of-bounds)
if [ -n "$count" ]; then
  echo allowed
else
  echo denied
fi
