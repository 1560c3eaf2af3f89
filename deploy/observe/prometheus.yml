# Prometheus for the three nodes of docker-compose.yml. It scrapes their probe-addr, which needs
# neither a certificate nor a token, so it works with deploy/tls.yml and after `sett auth enable` too.
# For another cluster, replace the targets, or use prometheus-tls.yml. The alerts and the dashboard
# expect the job name sett.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: sett
    static_configs:
      - targets: ["node1:8090", "node2:8090", "node3:8090"]
