# The settings of this node. `man sett-serve` lists all of them. After a change: systemctl restart sett

data-dir: /var/lib/sett
log-format: text

# A node without data waits. As this file stands, `sett init` makes it a cluster of one, which only this machine can reach.

# The lines below make it one node of three, which serves on all interfaces, with TLS and tokens. Fill in your hosts.
# Make the secret once, copy it to all nodes, and give it to the user sett on each:
#   sett secret new --file /etc/sett/secret
#   chown sett /etc/sett/secret
# Start all three. They wait until you form the cluster, once:
#   sett init 10.0.0.1 --cluster-secret-file /etc/sett/secret
#
#secure: true
#cluster-secret-file: /etc/sett/secret
#join: [10.0.0.1, 10.0.0.2, 10.0.0.3]

# Further names by which clients reach a secure node, such as a load balancer's.
#tls-names: [sett.example.com]

# Continuous backups, to a bucket or to a directory that all nodes mount at /var/backups/sett.
#backup-target: s3://backups/sett

# Clients of etcd's API.
#etcd-addr: 127.0.0.1:2379

#audit-log: /var/log/sett/audit
