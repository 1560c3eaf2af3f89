#!/bin/sh
# For a removal, dpkg passes "remove", and rpm the number of versions that remain. An upgrade leaves the node running.
set -e
case $1 in
remove | 0)
  if [ -d /run/systemd/system ]; then systemctl stop sett.service; fi
  if command -v systemctl >/dev/null; then systemctl --no-reload disable sett.service || true; fi
  ;;
esac
