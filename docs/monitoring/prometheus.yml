# Prometheus configuration for a coordinator and a node on the same machine. Remove the jobs that you do not need.
# The alerts and the dashboard require job names that start with "galaxy-".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# To receive alert notifications, configure an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]

scrape_configs:
  # Requires the node option metrics.listen: 127.0.0.1:9480
  - job_name: galaxy-node
    static_configs:
      - targets: ["127.0.0.1:9480"]

  # Requires the coordinator option metrics.listen: 127.0.0.1:9470
  - job_name: galaxy-coordinator
    static_configs:
      - targets: ["127.0.0.1:9470"]

  # A node on another machine, with the option metrics.token, behind its TLS proxy:
  # - job_name: galaxy-node-uppsala
  #   scheme: https
  #   authorization:
  #     credentials_file: /etc/prometheus/galaxy-uppsala.token
  #   static_configs:
  #     - targets: ["galaxy.example.org"]
