# The settings of this node. `man sett-serve` lists all of them. After a change: systemctl restart sett

data-dir: /var/lib/sett
log-format: text

# Either a cluster of one node, which only this machine can reach:
bootstrap-expect: 1

# Or one node of three. Before the first start, remove the line above and use these, with your addresses.
# Make the secret once, copy it to all nodes, and give it to the user sett on each:
#   sett secret new --file /etc/sett/secret
#   chown sett /etc/sett/secret
#
#bootstrap-expect: 3
#join: [10.0.0.1:7946, 10.0.0.2:7946, 10.0.0.3:7946]
#cluster-secret-file: /etc/sett/secret
#raft-addr: 0.0.0.0:7000
#gossip-addr: 0.0.0.0:7946

# Clients on other machines. Until `sett auth enable`, everybody who reaches this port can read and change all data.
#http-addr: 0.0.0.0:8080
#tls-cert: /etc/sett/server.pem
#tls-key: /etc/sett/server-key.pem

# Clients of etcd's API.
#etcd-addr: 127.0.0.1:2379

#audit-log: /var/log/sett/audit
