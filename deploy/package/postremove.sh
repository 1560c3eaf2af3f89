#!/bin/sh
# The data, the audit log, the secrets and the user who owns them stay, also after a purge.
set -e
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
