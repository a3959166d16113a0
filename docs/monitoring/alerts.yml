# Alerts for Distributed Galaxy. Each has an explanation (description) and a suggested fix (action).
# "critical": users or data are affected now. "warning": the problem can wait for working hours.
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
          summary: "{{ $labels.instance }} is not responding"
          description: >-
            Prometheus cannot scrape the metrics. The program is stopped or unreachable, or rejects the token.
          action: >-
            Check the Prometheus targets page and the program's log, then start the program. If it was drained, remove
            it from prometheus.yml.

      - alert: GalaxyNotReady
        expr: galaxy_not_ready{reason=~"starting|stopping|going-away"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is still {{ $labels.reason }}"
          description: >-
            Start-up or shutdown is taking unusually long, and the program is not serving users.
          action: >-
            Check the log. If the node is moving files to a shared folder, let it finish.

      - alert: GalaxyStoreNotWritable
        expr: galaxy_not_ready{reason=~"store-not-writable|store-stalled|disk-unreadable"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk ({{ $labels.reason }})"
          description: >-
            Writes to the data folder fail or hang. Accepted data is not lost, but new changes are rejected.
          action: >-
            Check the kernel log, and that the disk is mounted, writable and not full. The program resumes
            automatically.

      - alert: GalaxyDiskFull
        expr: galaxy_disk_room_bytes == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            Free space is below minFreeBytes. Uploads and copies are rejected, and job outputs wait.
          action: >-
            Free some space or enlarge the disk. On a node, `galaxy-node storage reclaim` deletes purged files now.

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
            Less than 20 % of the disk is free. At the rate of the last six hours, it will be full within two days.
          action: >-
            Enlarge the disk, set quotas, or lower capacityBytes to accept fewer copies from other nodes.

      - alert: GalaxyStorageFolderDown
        expr: galaxy_storage_folder_state{state=~"missing|unresponsive|read-only|refusing"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The storage folder {{ $labels.path }} of {{ $labels.instance }} is {{ $labels.state }}"
          description: >-
            A disk takes no new files. If it is missing or unresponsive, its files are available only from other holders.
          action: >-
            `galaxy-node storage list` gives the cause. Mount or repair the disk. If it is permanently lost, use
            `galaxy-node storage remove --abandon`.

      - alert: GalaxyDeletionBlocked
        expr: galaxy_files_deletion_blocked > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot delete {{ $value }} purged files"
          description: >-
            A member has not reported its latest changes, which may refer to these files. They stay on every holder.
          action: >-
            The status command names the member. Start it, or revoke it if it will not return. The alert ends with the
            next cleanup, within a day.

      - alert: GalaxyFilesDamaged
        expr: galaxy_scrub_damaged_files + galaxy_scrub_unreadable_files > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged or unreadable files"
          description: >-
            Files are damaged or unreadable, and no other holder has supplied a replacement yet.
          action: >-
            Check the disk, and start any offline holders. On a standalone node, restore the files from a backup.

      - alert: GalaxyFilesLost
        expr: galaxy_lost_files > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has lost {{ $value }} files"
          description: >-
            No holder has a copy of files that users of this node need.
          action: >-
            Run "galaxy-node doctor" to list the datasets, and tell their owners.

      - alert: GalaxyLdapNotFollowed
        expr: galaxy_ldap_problems > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not fully follow its LDAP directory"
          description: >-
            Users who have left may keep their access, because many disappeared at once or cannot be checked. Or a
            misspelt restriction has closed the sign-in.
          action: >-
            Run "galaxy-node status" for the cause. If the users have really left, run "galaxy-node user recheck --force".

      - alert: GalaxyBackupOld
        expr: >-
          time() - (galaxy_backup_last_separate_timestamp_seconds or galaxy_backup_last_success_timestamp_seconds) > 2 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no recent backup on another disk"
          description: >-
            No backup to another disk than the data's has succeeded in the last two days.
          action: >-
            Check the log and the target of the scheduled backup, and run the backup command manually.
      - alert: GalaxyDiskDamagesFiles
        expr: increase(galaxy_scrub_healed_files_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged files in the last day"
          description: >-
            Damaged files were replaced from other holders. No data was lost, but the disk may be failing.
          action: >-
            Check the SMART values of the disk. If it happens again, drain the node and replace the disk.

      - alert: GalaxyTaskFailing
        expr: galaxy_task_consecutive_failures > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The background task "{{ $labels.task }}" of {{ $labels.instance }} keeps failing'
          description: >-
            Every attempt of a background task fails, so its work is not being done. The program keeps retrying.
          action: >-
            Run the program's "status" command for the error, and check the log. Report a bug if the cause is not on
            the machine or in the network.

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
            Users are getting server errors. On the coordinator's "gateway" route, this usually means that their nodes
            are down.
          action: >-
            Find the route in the Grafana panel "Server errors", and check that program's log.

      - alert: GalaxyEventLoopBlocked
        expr: rate(galaxy_event_loop_delay_seconds_sum[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is too busy to respond in time"
          description: >-
            The event loop was delayed for more than half of the time. Requests are slow, and peers may consider the
            program dead.
          action: >-
            Check whether the machine is swapping or jobs are using all cores. On a node, lower jobs.slots.

      - alert: GalaxyHeapNearlyFull
        expr: nodejs_heap_size_used_bytes{job=~"galaxy-.*"} / nodejs_heap_size_limit_bytes > 0.85
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running out of JavaScript heap"
          description: >-
            The process will crash if its heap reaches the limit.
          action: >-
            Restart it with NODE_OPTIONS=--max-old-space-size=MIB, above the present limit. Report a bug if usage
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
            Jobs and uploads cannot start on this node.
          action: >-
            Check the node's log for why handlers exit. Check free memory and the process limit.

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
            New jobs will be rejected when the queue is full.
          action: >-
            Find out who is submitting the jobs, or raise jobs.queueMax.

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
            Most jobs in the last hour failed. Possible causes are one user's bad input, a missing program or a broken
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
            No other holder has this data, so it will be lost if this node's disk fails.
          action: >-
            Keep the node running. Run "galaxy-node status" to see whether replication is paused, or holders are offline
            or full.

      - alert: GalaxyCopiesAtRisk
        expr: galaxy_copies_at_risk_age_seconds > 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Files of {{ $labels.instance }} have too few copies"
          description: >-
            Files have fewer copies than replication.copies, and repair has not caught up. This is normal outside
            replication.hours.
          action: >-
            Run "galaxy-node status", and see "Data stays at risk" in docs/operate/troubleshooting.md.

      - alert: GalaxyChangesAtRisk
        expr: galaxy_copies_at_risk_changes > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Changes at {{ $labels.instance }} have too few copies"
          description: >-
            Every scrape in the last hour found account changes with too few copies. They normally replicate within a
            second.
          action: >-
            Run "galaxy-node status". Check that replication is not paused, and that enough other institutions are
            online.

      - alert: GalaxyCoordinatorUnreachable
        expr: galaxy_coordinator_connected == 0 and galaxy_coordinator_refusing == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach the coordinator"
          description: >-
            The node still serves its users, but sign-ups, password changes and drains must wait.
          action: >-
            Check the firewall and the network connection. If other nodes are affected too, contact the coordinator's
            operator.

      - alert: GalaxyNodeRefused
        expr: galaxy_coordinator_refusing == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The coordinator rejects {{ $labels.instance }}"
          description: >-
            No users are routed to the node. It may be revoked or outdated, or its clock may be wrong.
          action: >-
            Run "galaxy-node status" for the reason and a suggested fix.

      - alert: GalaxyCredentialExpires
        expr: galaxy_credential_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The credential of {{ $labels.instance }} expires within two weeks"
          description: >-
            Renewal of the node's membership credential is weeks overdue. Other nodes will reject this node some time
            after it expires.
          action: >-
            Reconnect the node to the coordinator, which renews the credential automatically. Check the node's clock.

      - alert: GalaxyGossipRejected
        expr: increase(galaxy_gossip_received_total{verdict="reject"}[15m]) > 10
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is receiving invalid gossip"
          description: >-
            A peer keeps sending malformed or unauthorised messages.
          action: >-
            Look for a node with an unusual version in "galaxy-coordinator peers".

  # The network, as reported by the coordinator.
  - name: galaxy-network
    rules:
      - alert: GalaxyNodeDown
        expr: |
          galaxy_network_node_up == 0
          unless (galaxy_network_node_away_until_timestamp_seconds or galaxy_network_node_stopped_timestamp_seconds)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.node }} is down"
          description: >-
            The coordinator cannot reach the node, which reported no stop and announced no absence, or is overdue. Its
            users move to other nodes, and its copies are replaced after the grace period.
          action: >-
            Run "galaxy-coordinator peers" for the reason, and contact the node's operator. Revoke the node if it will
            never return.

      - alert: GalaxyNodeStopped
        expr: galaxy_network_node_stopped_timestamp_seconds unless galaxy_network_node_away_until_timestamp_seconds
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.node }} was stopped and is not back"
          description: >-
            The node stopped in order, but announced no absence or is overdue. Its users move to other nodes, and its
            copies are replaced after the grace period.
          action: >-
            Run "galaxy-coordinator peers" to see what only that node has, and ask its operator to start or drain it.

      - alert: GalaxyNetworkCondition
        # The other conditions have rules of their own.
        expr: galaxy_network_condition{code=~"node-full|node-failing|replication-paused|url-stopped|no-backup"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The coordinator reports "{{ $labels.code }}" {{ $labels.node }}'
          description: >-
            A node is full, keeps failing, withholds copies or has lost its public address, or the coordinator has no
            recent backup.
          action: >-
            Run "galaxy-coordinator status", which gives the cause, the age and the remedy.

      - alert: GalaxyDataStranded
        expr: galaxy_network_condition{code="data-stranded"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The offline node {{ $labels.node }} may have the only copy of some data"
          description: >-
            Its users cannot read that data, and it is lost if the node's disk fails.
          action: >-
            Run "galaxy-coordinator status" for the amount. Have the node started, and do not revoke it before that.

      - alert: GalaxyDataLost
        expr: galaxy_network_condition{code="data-lost"} == 1
        labels:
          severity: critical
        annotations:
          summary: "Data was lost with the revoked node {{ $labels.node }}"
          description: >-
            That node had the only copy of some changes or files, and their users have been told.
          action: >-
            See "Recover data from a revoked node" in docs/operate/recovery.md. Then run "galaxy-coordinator dismiss-loss".

      - alert: GalaxyManyNodesDown
        expr: |
          count by (job, instance) (
            galaxy_network_node_up == 0
            unless (galaxy_network_node_away_until_timestamp_seconds or galaxy_network_node_stopped_timestamp_seconds)
          )
          > clamp_min(0.3 * count by (job, instance) (galaxy_network_node_up), 1)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} nodes are down at once"
          description: >-
            More than 30 % of the nodes, and at least two, are unreachable and reported no stop. The likely cause is the
            coordinator's own connection.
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
            No users can be served at the network's address.
          action: >-
            Check the coordinator's network and firewall, and start the nodes.

      - alert: GalaxyStandbyAlone
        expr: galaxy_not_ready{reason=~"standby"} == 1 and on (instance) galaxy_standby_connected == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The standby cannot reach an active coordinator"
          description: >-
            The standby has not taken over, so the network may have no coordinator.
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
            The standby is disconnected or over 15 minutes behind, or etcd is unavailable.
          action: >-
            Run "galaxy-coordinator doctor" on both machines.

      - alert: GalaxyRepositoryRefuses
        expr: galaxy_repository_accepting == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The repository is not accepting copies"
          description: >-
            The repository is full or its bucket is unavailable, so nodes must place all their copies on other nodes. Or
            the bucket belongs to another data folder, and new files fill the local disk.
          action: >-
            Run "galaxy-coordinator status" for the reason. Add space, raise repository.capacityBytes, or check the
            bucket.

      - alert: GalaxyRepositoryIncomplete
        expr: galaxy_repository_backlog_files > 0 or galaxy_repository_unreported_nodes > 0
        for: 24h
        labels:
          severity: warning
        annotations:
          summary: "The repository has not been complete for a day"
          description: >-
            The repository lacks files, or a node has not reported its changes. Backups of the coordinator lack that
            data too.
          action: >-
            Run "galaxy-coordinator status", which gives the amount, and says whether space or a node is missing.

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
            Start any offline nodes. If all are running, restore the files from a backup.
