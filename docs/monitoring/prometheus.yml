# A Prometheus for a coordinator and a node on the same machine. Keep the jobs of the programs that you run.
# The alerts and the dashboard find the programs by job names that begin with "galaxy-".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# Prometheus only shows alerts. An Alertmanager sends them to people.
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The node has the option metrics.listen: 127.0.0.1:9480
  - job_name: galaxy-node
    static_configs:
      - targets: ["127.0.0.1:9480"]

  # The coordinator has the option metrics.listen: 127.0.0.1:9470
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
