# The settings that all servers share. run.sh adds the addresses, the directory and Sett's endpoints.
scope: example # Patroni's keys are below /service/example/

bootstrap:
  dcs:
    # The primary steps down if it can't reach Sett for retry_timeout. An election in Sett takes much less.
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
  initdb: [data-checksums, encoding: UTF8]

postgresql:
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  parameters:
    unix_socket_directories: "" # TCP only, so that several servers can share a machine
  pg_hba:
    - host all all samenet scram-sha-256
    - host replication replicator samenet scram-sha-256

watchdog:
  mode: "off" # in production, give Patroni a watchdog device and set "required"
