# Prometheus for nodes without probe-addr: it scrapes http-addr with TLS and a token. Replace the
# targets, and put the authority's certificate and the token beside this file:
#
#   sett policy put metrics --cluster debug
#   sett token create prometheus --policy metrics >token
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: sett
    scheme: https
    tls_config:
      ca_file: ca.pem
      # For nodes with tls-client-ca:
      # cert_file: client.pem
      # key_file: client-key.pem
    authorization:
      credentials_file: token
    static_configs:
      - targets: ["node1:8080", "node2:8080", "node3:8080"]
