# Works on the jobs of the queue "words", and stores each result once, at results/ID.
set -euo pipefail
source "$(dirname "$0")/call.sh"

queue=/v1/queues/words
attempts=10 # the delays between them add up to 17 minutes
files=$(mktemp -d)
trap 'rm -r "$files"' EXIT

# work reads a job and prints its result. Put your own work here. This one fails unless the value is UTF-8.
work() {
  iconv -f UTF-8 -t UTF-8 >"$files/text"
  tr '[:lower:]' '[:upper:]' <"$files/text"
}

# field NAME prints the bytes of a field of the job. A field that is not UTF-8 arrives in base64.
field() {
  jq -r --arg name "$1" '.[$name + "_base64"] // (.[$name] | @base64)' <<<"$job" | base64 -d
}

to_base64() {
  base64 | tr -d '\n'
}

to_url() {
  od -An -v -tx1 | tr -d ' \n' | sed 's/../%&/g'
}

# finish deletes the job and stores its result in one transaction, unless the job was lost or has changed.
finish() {
  local txn
  txn=$(jq --arg key "$(field key | to_base64)" --arg claim "$(field claim | to_base64)" \
    --arg result_key "$({ printf results/ && field id; } | to_base64)" \
    --rawfile result <(to_base64 <"$files/result") '{
      "if": [{key_base64: $claim, fence}, {key_base64: $key, mod_revision: .fence}],
      "then": [
        {delete: {key_base64: $key}},
        {delete: {key_base64: $claim}},
        {put: {key_base64: $result_key, value_base64: $result}}
      ]
    }' <<<"$job")
  call POST /v1/txn "$txn" | jq -r 'if .succeeded then "finished" else "lost" end'
}

# fail releases the job with a delay that doubles, or gives it up after the last attempt.
fail() {
  local attempt path reason
  attempt=$(field attempt)
  path="$queue/release?id=$(field id | to_url)&fence=$(field fence)"
  if ((attempt < attempts)); then
    call POST "$path&delay=$((2 ** attempt))s" "" not-holder
    echo failed
  else
    reason=$(jq -Rsr '"the work failed: " + .[-200:] | @uri' "$files/errors")
    call POST "$path&dead=true&reason=$reason" "" not-holder
    echo gave up
  fi
}

while true; do
  job=$(call POST "$queue/take?ttl=30s&attempts=$attempts" "" not-holder)
  [ -n "$job" ] || continue
  field value >"$files/value"
  # As the condition of an if, work would go on after a command that has failed.
  set +e
  (set -e && work) <"$files/value" >"$files/result" 2>"$files/errors"
  status=$?
  set -e
  if ((status == 0)); then
    finish
  else
    fail
  fi
done
