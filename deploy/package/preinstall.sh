#!/bin/sh
# The user must exist before the files are unpacked, because its group may read the configuration.
set -e
getent group sett >/dev/null || groupadd --system sett
getent passwd sett >/dev/null ||
  useradd --system --gid sett --home-dir /var/lib/sett --no-create-home --shell /usr/sbin/nologin --comment "Sett node" sett
