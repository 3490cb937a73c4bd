# Scrapes the three nodes of `flotilla start`. For another cluster, list the HTTP address of every node.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: flotilla
    static_configs:
      - targets: ["127.0.0.1:17001", "127.0.0.1:17002", "127.0.0.1:17003"]
    # For a cluster with certificates and users:
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/flotilla-ca.pem }
    # basic_auth: { username: monitor, password_file: /etc/prometheus/flotilla-password }
