# An example. The alerts and the dashboard expect these two job names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: bailiwick-node
    static_configs:
      - targets: ["eu-west-1.example.org:7200", "eu-west-2.example.org:7200", "eu-west-3.example.org:7200"]
  - job_name: bailiwick-router
    static_configs:
      - targets: ["eu-west-router-1.example.org:9080"]
