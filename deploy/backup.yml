# Continuous backup for the nodes of docker-compose.yml, to a volume that they share:
#
#   docker compose -f docker-compose.yml -f deploy/backup.yml up -d
#   docker compose exec node1 sett restore /backups
#
# If the cluster runs already, give the two -f to scripts/compose-update.sh, which restarts one node at a time.
# `down --volumes` deletes the backups too if it gets this file, and keeps them otherwise. See docs/run/compose.md.

x-node: &node
  environment:
    SETT_BACKUP_TARGET: /backups
  volumes: ["backups:/backups"]

services:
  node1: *node
  node2: *node
  node3: *node
  node4: *node
  node5: *node

volumes:
  backups:
