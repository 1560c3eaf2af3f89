# Sends requests to Sett, and retries them safely.

IFS=, read -ra nodes <<<"$SETT_ENDPOINTS"
patience=$((9 * 60)) # seconds; the cluster remembers an idempotency key for ten minutes

random_node() {
  echo "${nodes[RANDOM % ${#nodes[@]}]}"
}

# send METHOD URL BODY KEY makes one attempt, and sets status and text.
# A lost response and the response of a standby count as 503.
send() {
  local response
  if ! response=$(printf %s "$3" | curl -sS --max-time 15 -X "$1" "$2" --data-binary @- -H "Idempotency-Key: $4" \
    -H Expect: --include --suppress-connect-headers --write-out '%{http_code}' 2>&1); then
    status=503 text=$response
  elif [[ ${response%%$'\r\n\r\n'*} == *[Ss]ett-[Ss]tandby:* ]]; then
    status=503 text="the node belongs to a standby"
  else
    response=${response#*$'\r\n\r\n'}
    status=${response: -3} text=${response%???}
  fi
}

# call METHOD PATH [BODY [REASON...]] prints the body of the response, or nothing if the request is rejected for one
# of the reasons. All attempts have the same idempotency key, so a write is applied once.
call() {
  local method=$1 path=$2 body=${3:-} expect=" ${*:4} " deadline=$((SECONDS + patience)) attempt key status text
  key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  for ((attempt = 1; SECONDS <= deadline; attempt++)); do
    send "$method" "$(random_node)$path" "$body" "$key"
    case $status in
      2??)
        printf %s "$text"
        return 0
        ;;
      404 | 409)
        [[ $expect != *" $(jq -r .reason <<<"$text") "* ]] || return 0
        break
        ;;
      429 | 502 | 503 | 504) sleep $((attempt < 5 ? 0 : 1)) ;;
      *) break ;;
    esac
  done
  echo "$method $path: $status $text" >&2
  return 1
}
