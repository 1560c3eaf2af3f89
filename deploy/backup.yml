# Continuous backup for the nodes of docker-compose.yml, to the directory _backups beside that file:
#
#   docker compose -f docker-compose.yml -f deploy/backup.yml up -d
#   docker compose exec node1 sett restore /backups
#
# If the cluster runs already, give the two -f to scripts/compose-update.sh, which restarts one node at a time.
# No command of Compose deletes the directory. Only the nodes and root can read it; Go skips it for its underscore.

x-node: &node
  environment:
    SETT_BACKUP_TARGET: /backups
  volumes: ["./_backups:/backups:z"]
  depends_on:
    backups:
      condition: service_completed_successfully

services:
  # Docker creates the directory for root, so this gives it to the user of the nodes.
  backups:
    scale: 1
    command: ["chown-backups"]
    user: "0:0"
    cap_add: [CHOWN, DAC_READ_SEARCH]
    volumes: ["./_backups:/backups:z"]

  node1: *node
  node2: *node
  node3: *node
  node4: *node
  node5: *node
