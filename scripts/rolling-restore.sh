#!/usr/bin/env bash
# Runs sett snapshot rolling-restore: it restores a backup, and then replaces the disk of every node, one at a time.
#
#   scripts/rolling-restore.sh FILE [INCREMENT…]
#
# SETT is the command line, "sett" by default; SETT_ENDPOINTS names the nodes. REPLACE is a command that gets the id of
# a node: it must stop the node, empty its data directory, and start it again. By default the nodes are services of
# docker-compose.yml, and COMPOSE is the command line of Compose. A node may take LIMIT seconds, 600 by default.
set -euo pipefail
[ $# -gt 0 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 2; }
read -r -a sett <<<"${SETT:-sett}"

# runs_here reports whether SETT has the command, and sees the files of this shell.
runs_here() (
  probe=$(mktemp -d) || exit
  trap 'rm -rf "$probe"' EXIT
  chmod 755 "$probe" # SETT may run as another user
  "${sett[@]}" snapshot rolling-restore --continue --help && "${sett[@]}" snapshot list "$probe"
) </dev/null >/dev/null 2>&1

if ! runs_here; then
  case " $* " in *" --dry-run"* | *" --help "* | *" -h "*) exec "${sett[@]}" snapshot restore "$@" ;; esac
  echo "SETT runs elsewhere or is older, so this rolling restore can't continue after an interruption" >&2
  exec bash "$(dirname "$(realpath "$0")")/rolling-restore-remote.sh" "$@"
fi

how=(--compose)
# shellcheck disable=SC2016 # The inner bash splits REPLACE, which may name an exported function.
if [ -n "${REPLACE:-}" ]; then
  REPLACE_SCRIPT=$(declare -f; echo '$REPLACE "$1"')
  export REPLACE_SCRIPT
  how=(--replace 'bash -c "$REPLACE_SCRIPT" bash')
fi
[ -n "${XDG_CONFIG_HOME:-}" ] || [ -w "${HOME:-}" ] || how+=(--state-dir "${TMPDIR:-/tmp}/sett-$UID")
limit=${LIMIT:-600}
exec "${sett[@]}" snapshot rolling-restore "${how[@]}" --limit "$((limit > 0 ? limit : 1))s" "$@"
