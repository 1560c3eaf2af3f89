# Keeps a copy of the keys below config/, and prints it after each change.
set -euo pipefail
source "$(dirname "$0")/call.sh"

# follow prints the copies until the watch ends. A node sends a line every few seconds, so silence means that it hangs.
follow() {
  curl -sS --fail --no-buffer --speed-time 30 "$(random_node)/v1/watch?prefix=config/&initial=1" |
    jq -cn --unbuffered '
      foreach inputs as $event ({};
        if $event.type == "reset" then {}
        elif $event.key == null then .
        elif $event.type == "put" then .[$event.key] = $event.value
        else del(.[$event.key])
        end;
        select($event.type == "synced" or $event.last))'
}

while true; do
  follow || echo reconnecting >&2
  sleep 0.5
done
