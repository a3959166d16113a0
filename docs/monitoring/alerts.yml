# Alerts for Distributed Galaxy. Each says what it means (description) and what to do (action).
# "critical": users or data suffer now. "warning": it can wait for working hours.
groups:
  # Both programs.
  - name: galaxy-programs
    rules:
      - alert: GalaxyDown
        expr: up{job=~"galaxy-.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            Prometheus cannot read the metrics. The program is not running, cannot be reached, or refuses the token.
          action: >-
            Read the error on Prometheus' page of targets, then the program's log. Start the program. If it was drained,
            remove it from prometheus.yml.

      - alert: GalaxyNotReady
        expr: galaxy_not_ready{reason=~"starting|stopping|going-away"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is still {{ $labels.reason }}"
          description: >-
            A start or a stop takes much longer than usual. Users are not served there meanwhile.
          action: >-
            Read the log. A start that moves files to a shared folder may take this long, so let that one finish.

      - alert: GalaxyStoreNotWritable
        expr: galaxy_not_ready{reason=~"store-not-writable|store-stalled|disk-unreadable"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk ({{ $labels.reason }})"
          description: >-
            Writes to the data folder fail or hang. Nothing that was accepted is lost, but no change is accepted.
          action: >-
            Check that the disk is mounted, writable and not full, and read the kernel log. The program goes on by
            itself when the disk works.

      - alert: GalaxyDiskFull
        expr: galaxy_disk_room_bytes == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            The free space is below minFreeBytes. Uploads and copies are refused, and outputs of jobs wait.
          action: >-
            Free some space or enlarge the disk. Purging datasets frees space only after the grace period.

      - alert: GalaxyDiskFillingUp
        expr: |
          predict_linear(galaxy_disk_available_bytes[6h], 2 * 86400) < 0
          and galaxy_disk_available_bytes / galaxy_disk_size_bytes < 0.2
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within two days"
          description: >-
            Less than 20 % of the disk is free, and at the rate of the last six hours that lasts less than two days.
          action: >-
            Enlarge the disk, give users quotas, or lower capacityBytes so that fewer copies of others come here.

      - alert: GalaxyFilesDamaged
        expr: galaxy_scrub_damaged_files + galaxy_scrub_unreadable_files > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged or unreadable files"
          description: >-
            The disk has lost bytes, and no other holder has supplied them yet.
          action: >-
            Check the disk, and start holders that are off. Restore the files from a backup on a node that stands alone.

      - alert: GalaxyBackupOld
        expr: time() - galaxy_backup_last_success_timestamp_seconds > 2 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The last backup of {{ $labels.instance }} is over two days old"
          description: >-
            Backups were made before, and have stopped or failed since.
          action: >-
            Read the log of the timer that makes them, and run the backup command by hand.
      - alert: GalaxyDiskDamagesFiles
        expr: increase(galaxy_scrub_healed_files_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged files in the last day"
          description: >-
            The files were fetched again from other holders, so nothing is lost. The disk may be failing.
          action: >-
            Check the SMART values of the disk. If it happens again, drain the node and replace the disk.

      - alert: GalaxyRequestsFailing
        expr: |
          sum by (job, instance) (rate(galaxy_http_requests_total{status="5xx", route!="unrouted"}[5m]))
          / sum by (job, instance) (rate(galaxy_http_requests_total[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests at {{ $labels.instance }} fail"
          description: >-
            Users get server errors. At the route "gateway" of the coordinator this usually means that their nodes are
            down.
          action: >-
            Find the route in the dashboard's panel "Server errors", and read the log of that program.

      - alert: GalaxyEventLoopBlocked
        expr: rate(galaxy_event_loop_delay_seconds_sum[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is too busy to answer in time"
          description: >-
            The program was behind its own timers for more than half of the time. Requests are slow, and peers may take
            it for dead.
          action: >-
            See whether the machine swaps or jobs take all its cores. On a node, lower jobs.slots.

      - alert: GalaxyHeapNearlyFull
        expr: nodejs_heap_size_used_bytes{job=~"galaxy-.*"} / nodejs_heap_size_limit_bytes > 0.85
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running out of JavaScript heap"
          description: >-
            The process ends when its heap reaches the limit.
          action: >-
            Restart it with a higher limit, for example NODE_OPTIONS=--max-old-space-size=8192. Report it if the use
            keeps growing.

      - alert: GalaxyFileDescriptorsLow
        expr: process_open_fds{job=~"galaxy-.*"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors"
          description: >-
            At the limit, new connections are refused and files cannot be opened.
          action: >-
            Raise the limit (LimitNOFILE in the systemd unit) and restart the program.

  # Nodes.
  - name: galaxy-node
    rules:
      - alert: GalaxyNoJobHandler
        expr: galaxy_job_handlers{state="serving"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no job handler"
          description: >-
            No job or upload starts on this node.
          action: >-
            Read in the node's log why handlers end. Check the free memory and the limit of processes.

      - alert: GalaxyJobsWaitLong
        expr: galaxy_job_oldest_wait_seconds > 4 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A job at {{ $labels.instance }} has waited for {{ $value | humanizeDuration }}"
          description: >-
            The node has more work than slots, a limit holds the job back, or jobs are locked.
          action: >-
            Run "galaxy-node job explain" for a waiting job. Raise jobs.slots, or set jobs.offload to use the free slots
            of other nodes.

      - alert: GalaxyQueueNearlyFull
        expr: sum without (state) (galaxy_jobs) / galaxy_jobs_limit > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The queue of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: >-
            New jobs are refused when the queue is full.
          action: >-
            Find out who submits so many jobs, or raise jobs.queueMax.

      - alert: GalaxyJobsFailing
        expr: |
          sum by (job, instance) (increase(galaxy_jobs_ended_total{outcome=~"error|failed"}[1h]))
          / (sum by (job, instance) (increase(galaxy_jobs_ended_total[1h])) > 20) > 0.5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the jobs at {{ $labels.instance }} fail"
          description: >-
            Most jobs of the last hour have failed. It may be one user's bad input, or a missing program or a broken
            container engine.
          action: >-
            Read the messages of the failed jobs in the admin pages.

      - alert: GalaxyDataOnlyHere
        expr: galaxy_replication_lag_seconds > 3600
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has had the only copy of a file for {{ $value | humanizeDuration }}"
          description: >-
            No other holder has this data. It is lost if the disk of this node is lost.
          action: >-
            Do not switch the node off. Run "galaxy-node status" to see whether copying is paused, or holders are away
            or full.

      - alert: GalaxyCopiesAtRisk
        expr: galaxy_copies_at_risk_age_seconds > 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Files of {{ $labels.instance }} have too few copies"
          description: >-
            Fewer holders than replication.copies have them, and repair has not caught up. With replication.hours this
            is normal outside those hours.
          action: >-
            Run "galaxy-node status", and see the table of causes under "At risk" in docs/operate/replication.md.

      - alert: GalaxyChangesAtRisk
        expr: galaxy_copies_at_risk_changes > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Changes at {{ $labels.instance }} have too few copies"
          description: >-
            Changes to accounts usually have their copies within a second. Every scrape of the last hour found some that
            did not.
          action: >-
            Run "galaxy-node status". Check that copying is not paused, and that enough other institutions serve.

      - alert: GalaxyCoordinatorUnreachable
        expr: galaxy_coordinator_connected == 0 and galaxy_coordinator_refusing == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not reach the coordinator"
          description: >-
            The node serves its users. Sign-up, changes of passwords and drains wait for the coordinator.
          action: >-
            Check the firewall and the line. If other nodes report the same, tell the coordinator's operator.

      - alert: GalaxyNodeRefused
        expr: galaxy_coordinator_refusing == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The coordinator refuses {{ $labels.instance }}"
          description: >-
            The node gets no users from the network. It may be revoked or too old, or its clock may be wrong.
          action: >-
            Run "galaxy-node status", which gives the reason and what to do.

      - alert: GalaxyCredentialExpires
        expr: galaxy_credential_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The credential of {{ $labels.instance }} expires within two weeks"
          description: >-
            The coordinator should have renewed it weeks ago. Other nodes stop admitting this node some time after it
            expires.
          action: >-
            Get the node connected to the coordinator, which renews the credential by itself. Check the node's clock.

      - alert: GalaxyGossipRejected
        expr: increase(galaxy_gossip_received_total{verdict="reject"}[15m]) > 10
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} gets invalid gossip"
          description: >-
            A peer keeps sending messages that are malformed or that it may not send.
          action: >-
            Look for a node with an unusual version in "galaxy-coordinator peers".

  # The coordinator, about its network.
  - name: galaxy-network
    rules:
      - alert: GalaxyNodeDown
        expr: galaxy_network_node_up == 0 unless galaxy_network_node_away_until_timestamp_seconds
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.node }} is down"
          description: >-
            The coordinator does not hear the node, and it has announced no absence or is overdue. Its users get other
            homes, and its copies are replaced after the grace period.
          action: >-
            "galaxy-coordinator peers" gives the reason. Tell the operator of that node. Revoke it if it will never
            return.

      - alert: GalaxyManyNodesDown
        expr: |
          count by (job, instance) (galaxy_network_node_up == 0 unless galaxy_network_node_away_until_timestamp_seconds)
          > clamp_min(0.3 * count by (job, instance) (galaxy_network_node_up), 1)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} nodes are down at once"
          description: >-
            More than 30 % of the nodes, and at least two, are not heard. The coordinator's own line is the likely
            cause.
          action: >-
            Check the coordinator's network and firewall first.

      - alert: GalaxyNoNodeAlive
        expr: galaxy_network_presence{presence="alive"} == 0 and ignoring (presence) galaxy_network_accounts > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No node of the network is alive"
          description: >-
            The network's address serves nobody.
          action: >-
            Check the coordinator's network and firewall, and start the nodes.

      - alert: GalaxyStandbyAlone
        expr: galaxy_not_ready{reason=~"standby"} == 1 and on (instance) galaxy_standby_connected == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The standby hears no active coordinator"
          description: >-
            It has not taken over, so the network may have no coordinator.
          action: >-
            If the other machine is lost, run "galaxy-coordinator promote" on the standby.

      - alert: GalaxyStandbyNotReady
        expr: galaxy_standby_connected == 0 or galaxy_standby_election_up == 0 or galaxy_standby_repository_lag_seconds > 900
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The standby coordinator is not ready to take over"
          description: >-
            It is disconnected or over 15 minutes behind, or etcd cannot be used.
          action: >-
            Run "galaxy-coordinator doctor" on both machines.

      - alert: GalaxyRepositoryRefuses
        expr: galaxy_repository_accepting == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The repository takes no copies"
          description: >-
            It is full or its bucket does not work. Nodes must find all their copies at other nodes.
          action: >-
            "galaxy-coordinator status" gives the reason. Add space, raise repository.capacityBytes, or check the
            bucket.

      - alert: GalaxyRepositoryLacksFiles
        expr: galaxy_repository_unavailable_files > 0
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: "No reachable node has {{ $value }} files that the repository has lost"
          description: >-
            The repository is being rebuilt from the nodes, and these files were not found.
          action: >-
            Start the nodes that are off. If all are running, restore the files from a backup.
