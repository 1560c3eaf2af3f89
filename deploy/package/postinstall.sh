#!/bin/sh
# This starts and restarts nothing: an upgrade of all machines at once would stop the cluster.
set -e
# The package does not own the data directory, so no package manager removes it or resets its mode.
[ -e /var/lib/sett ] || install -d -o sett -g sett -m 0700 /var/lib/sett
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  if systemctl is-active --quiet sett.service; then
    echo "Sett still runs the previous version. On one node after the other, run: systemctl restart sett"
  fi
fi
