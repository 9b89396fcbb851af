# A Prometheus configuration that scrapes three nodes.
rule_files: [masterless-alerts.yml]
scrape_configs:
  # The alert rules select the job by this name.
  - job_name: masterless
    scrape_interval: 15s
    static_configs:
      - targets: ["n1:7500", "n2:7500", "n3:7500"]
    # For nodes with --tls-cert:
    # scheme: https
    # For nodes with --token-file, use a token with the read scope:
    # authorization: {credentials_file: prometheus.token}
