# Scrapes all control nodes of one cluster. See docs/reference/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # Use one job for each cluster, and start its name with "ring".
  - job_name: ring
    scheme: https
    tls_config:
      ca_file: ring-ca.crt
    authorization:
      credentials_file: ring-token
    static_configs:
      - targets: ["10.0.0.1:3030", "10.0.0.2:3030", "10.0.0.3:3030"]
