# Scrapes the cluster of deploy/compose.yaml; adapt it for your own.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - assent-alerts.yaml
scrape_configs:
  # The alerts and the dashboard identify a cluster by its job name, which must begin with "assent".
  - job_name: assent
    static_configs:
      - targets: ["node-1:8080", "node-2:8080", "node-3:8080"]
    # Secured nodes require a token with the role viewer:
    #   assentctl identity add prometheus --role viewer > assent-token
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    # authorization: {credentials_file: assent-token}
