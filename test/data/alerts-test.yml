# For `promtool test rules`. Each case has series that must raise an alert beside similar ones that must not.
rule_files: [../../docs/monitoring/alerts.yml]
evaluation_interval: 1m

tests:
  - name: a node that is down is reported, and one that is away only when it is overdue
    interval: 1m
    input_series:
      - { series: 'galaxy_network_node_up{instance="c",node="Well"}', values: 1x20 }
      - { series: 'galaxy_network_node_up{instance="c",node="Killed"}', values: 1 0x19 }
      - { series: 'galaxy_network_node_up{instance="c",node="Away"}', values: 1 0x19 }
      - { series: 'galaxy_network_node_away_until_timestamp_seconds{instance="c",node="Away"}', values: 600x9 stale }
    promql_expr_test:
      - { expr: &firing 'count by (alertname, instance, node) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="GalaxyNodeDown",instance="c",node="Killed"}', value: 1 }
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="GalaxyNodeDown",instance="c",node="Killed"}', value: 1 }
          - { labels: '{alertname="GalaxyNodeDown",instance="c",node="Away"}', value: 1 }
          - { labels: '{alertname="GalaxyManyNodesDown",instance="c"}', value: 1 }

  - name: a condition without a rule of its own fires, and a notice does not
    interval: 1m
    input_series:
      - { series: 'galaxy_network_condition{instance="c",code="node-full",severity="critical",node="Full"}', values: 1x12 }
      - { series: 'galaxy_network_condition{instance="c",code="node-away",severity="notice",node="Away"}', values: 1x12 }
      - { series: 'galaxy_network_condition{instance="c",code="data-stranded",severity="critical",node="Dead"}', values: 1x12 }
      - { series: 'galaxy_network_condition{instance="c",code="data-lost",severity="critical",node="Revoked"}', values: 1x12 }
    promql_expr_test:
      - expr: 'count by (alertname, node, severity) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="GalaxyNetworkCondition",node="Full",severity="warning"}', value: 1 }
          - { labels: '{alertname="GalaxyDataStranded",node="Dead",severity="critical"}', value: 1 }
          - { labels: '{alertname="GalaxyDataLost",node="Revoked",severity="critical"}', value: 1 }

  - name: an orderly stop is not reported as a crash
    interval: 1m
    input_series:
      - { series: 'galaxy_network_node_up{instance="c",node="Stopped"}', values: 0x10 }
      - { series: 'galaxy_network_node_stopped_timestamp_seconds{instance="c",node="Stopped"}', values: 1x10 }
      - { series: 'galaxy_network_node_up{instance="c",node="Stopped too"}', values: 0x10 }
      - { series: 'galaxy_network_node_stopped_timestamp_seconds{instance="c",node="Stopped too"}', values: 1x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="GalaxyNodeStopped",instance="c",node="Stopped"}', value: 1 }
          - { labels: '{alertname="GalaxyNodeStopped",instance="c",node="Stopped too"}', value: 1 }

  - name: what is critical fires within minutes, and a drain, a restart or a new network does not
    interval: 1m
    input_series:
      - { series: 'up{job="galaxy-node",instance="down"}', values: 0x10 }
      - { series: 'up{job="galaxy-node",instance="restarted"}', values: 1x8 0 1 }
      - { series: 'up{job="postgres",instance="other"}', values: 0x10 }
      - { series: 'galaxy_not_ready{instance="broken",reason="store-not-writable"}', values: 1x10 }
      - { series: 'galaxy_not_ready{instance="leaving",reason="draining"}', values: 1x10 }
      - { series: 'galaxy_disk_room_bytes{instance="full"}', values: 0x10 }
      - { series: 'galaxy_disk_room_bytes{instance="well"}', values: 5x10 }
      - { series: 'galaxy_replication_lag_seconds{instance="alone"}', values: 3600+60x10 }
      - { series: 'galaxy_replication_lag_seconds{instance="well"}', values: 20x10 }
      - { series: 'galaxy_job_handlers{instance="stuck",state="serving"}', values: 0x10 }
      - { series: 'galaxy_job_handlers{instance="well",state="late"}', values: 0x10 }
      - { series: 'galaxy_coordinator_refusing{instance="revoked"}', values: 1x10 }
      - { series: 'galaxy_coordinator_connected{instance="revoked"}', values: 0x10 }
      - { series: 'galaxy_network_presence{instance="empty",presence="alive"}', values: 0x10 }
      - { series: 'galaxy_network_accounts{instance="empty"}', values: 9x10 }
      - { series: 'galaxy_network_presence{instance="new",presence="alive"}', values: 0x10 }
      - { series: 'galaxy_network_accounts{instance="new"}', values: 0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="GalaxyDown",instance="down"}', value: 1 }
          - { labels: '{alertname="GalaxyStoreNotWritable",instance="broken"}', value: 1 }
          - { labels: '{alertname="GalaxyDiskFull",instance="full"}', value: 1 }
          - { labels: '{alertname="GalaxyDataOnlyHere",instance="alone"}', value: 1 }
          - { labels: '{alertname="GalaxyNoJobHandler",instance="stuck"}', value: 1 }
          - { labels: '{alertname="GalaxyNodeRefused",instance="revoked"}', value: 1 }
          - { labels: '{alertname="GalaxyNoNodeAlive",instance="empty"}', value: 1 }

  - name: slow troubles fire, but not a repair in time, a few failed jobs or endpoints that a node lacks
    interval: 1m
    input_series:
      - { series: 'galaxy_copies_at_risk_age_seconds{instance="risky"}', values: 90000+60x70 }
      - { series: 'galaxy_copies_at_risk_age_seconds{instance="repaired"}', values: 90000+60x40 0x30 }
      - { series: 'galaxy_storage_folder_state{instance="unplugged",path="/b",state="missing"}', values: 1x70 }
      - { series: 'galaxy_storage_folder_state{instance="steady",path="/b",state="missing"}', values: 0x70 }
      - { series: 'galaxy_scrub_damaged_files{instance="rotten"}', values: 2x70 }
      - { series: 'galaxy_scrub_unreadable_files{instance="rotten"}', values: 0x70 }
      - { series: 'galaxy_http_requests_total{instance="failing",route="gateway",status="5xx"}', values: 0+10x70 }
      - { series: 'galaxy_http_requests_total{instance="failing",route="gateway",status="2xx"}', values: 0+90x70 }
      - { series: 'galaxy_http_requests_total{instance="well",route="unrouted",status="5xx"}', values: 0+10x70 }
      - { series: 'galaxy_jobs_ended_total{instance="broken",outcome="error"}', values: 0+2x70 }
      - { series: 'galaxy_jobs_ended_total{instance="broken",outcome="ok"}', values: 0+1x70 }
      - { series: 'galaxy_jobs_ended_total{instance="quiet",outcome="error"}', values: 0+0.1x70 }
      - { series: 'galaxy_jobs{instance="crowded",state="queued"}', values: 80x70 }
      - { series: 'galaxy_jobs{instance="crowded",state="waiting"}', values: 15x70 }
      - { series: 'galaxy_files_deletion_blocked{instance="waiting"}', values: 3x70 }
      - { series: 'galaxy_files_deletion_blocked{instance="steady"}', values: 3x5 0x65 }
      - { series: 'galaxy_lost_files{instance="bereft"}', values: 2x70 }
      - { series: 'galaxy_lost_files{instance="steady"}', values: 0x70 }
      - { series: 'galaxy_ldap_problems{instance="deserted"}', values: 1x70 }
      - { series: 'galaxy_ldap_problems{instance="steady"}', values: 0x70 }
      - { series: 'galaxy_jobs_limit{instance="crowded"}', values: 100x70 }
      - { series: 'galaxy_disk_available_bytes{instance="filling"}', values: 1000-1x70 }
      - { series: 'galaxy_disk_size_bytes{instance="filling"}', values: 10000x70 }
      - { series: 'galaxy_disk_available_bytes{instance="steady"}', values: 1000x70 }
      - { series: 'galaxy_disk_size_bytes{instance="steady"}', values: 10000x70 }
    promql_expr_test:
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="GalaxyCopiesAtRisk",instance="risky"}', value: 1 }
          - { labels: '{alertname="GalaxyFilesDamaged",instance="rotten"}', value: 1 }
          - { labels: '{alertname="GalaxyStorageFolderDown",instance="unplugged"}', value: 1 }
          - { labels: '{alertname="GalaxyDeletionBlocked",instance="waiting"}', value: 1 }
          - { labels: '{alertname="GalaxyFilesLost",instance="bereft"}', value: 1 }
          - { labels: '{alertname="GalaxyLdapNotFollowed",instance="deserted"}', value: 1 }
          - { labels: '{alertname="GalaxyRequestsFailing",instance="failing"}', value: 1 }
          - { labels: '{alertname="GalaxyJobsFailing",instance="broken"}', value: 1 }
          - { labels: '{alertname="GalaxyQueueNearlyFull",instance="crowded"}', value: 1 }
          - { labels: '{alertname="GalaxyDiskFillingUp",instance="filling"}', value: 1 }

  - name: a background task that keeps failing is reported, but not one that recovers
    interval: 1m
    input_series:
      - { series: 'galaxy_task_consecutive_failures{instance="stuck",task="erase accounts"}', values: 3+2x12 }
      - { series: 'galaxy_task_consecutive_failures{instance="recovered",task="erase accounts"}', values: 3+2x8 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="GalaxyTaskFailing",instance="stuck"}', value: 1 }
