# Alert rules for Prometheus. They expect the servers and the sentinels in a job with the name `squall`:
#
#   rule_files: [squall.rules.yml]
#   scrape_configs:
#     - job_name: squall
#       static_configs: [{ targets: ["10.0.0.1:9121"] }]
groups:
  - name: squall
    rules:
      - alert: SquallDown
        expr: up{job="squall"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "See its log, and `squall-server status`."
      - alert: SquallOutage
        expr: squall_health_level == 3
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't serve its clients"
          description: &cause >-
            {{ with printf "squall_health_info{instance=%q}" $labels.instance | query }}{{ . | first | label "cause" }}{{ end }}
      - alert: SquallLimited
        expr: squall_health_level >= 2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses some requests, or keeps them waiting"
          description: *cause
      - alert: SquallRestartsAgainAndAgain
        expr: changes(redis_start_time_seconds[15m]) > 2
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} was restarted {{ $value }} times in 15 minutes"
      - alert: SquallSnapshotFails
        expr: redis_rdb_last_bgsave_status == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't save its dataset"
          description: "Writes are refused until a snapshot succeeds. The log has the reason, often a full disk."
      - alert: SquallLogFails
        expr: redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't write its append-only file"
          description: "Writes are refused, or the file keeps growing. The log has the reason, often a full disk."
      - alert: SquallDiscardedWrites
        expr: squall_discarded_copies > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has discarded writes to follow another server"
          description: "They are in the files discarded-* in its directory. Apply what you need, and delete the files."
      - alert: SquallReplicaAlone
        expr: redis_master_link_up == 0 and redis_master_sync_in_progress == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to its primary {{ $labels.master_host }}"
      - alert: SquallReplicaBehind
        expr: squall_replica_lag_milliseconds / 1000 > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The replica {{ $labels.slave_ip }}:{{ $labels.slave_port }} is {{ humanizeDuration $value }} behind"
      - alert: SquallMemoryFull
        expr: >
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          and on (instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of maxmemory"
          description: "At 100 % writes are refused, because maxmemory-policy is noeviction."
      - alert: SquallWritesRefusedForMemory
        expr: increase(redis_errors_total{err="OOM"}[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes for lack of memory"
          description: "It is at maxmemory, and maxmemory-policy finds no key to evict."
      - alert: SquallClientsFull
        expr: redis_connected_clients / redis_max_clients > 0.9 or increase(redis_rejected_connections_total[5m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has nearly as many clients as maxclients allows, or refuses some"
      - alert: SquallClusterFails
        expr: redis_cluster_state == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} finds that its cluster can't serve requests"
      - alert: SquallSiteTakesNoWrites
        expr: squall_site_takes_writes == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes until its site has joined the others; SITES says why"
      - alert: SquallSiteAway
        expr: squall_site_connected == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} exchanges no writes with the site {{ $labels.site }}; SITES says why"
      - alert: SquallSiteLags
        expr: squall_site_lag_seconds > 30 and squall_site_connected == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} writes faster than the site {{ $labels.site }} follows"
      - alert: SquallSiteLogFills
        expr: squall_site_log_bytes + squall_site_version_bytes > squall_site_log_max_bytes / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has used half of site-log-max-size; at three quarters it refuses writes"
      - alert: SquallSiteLostWrites
        expr: increase(squall_site_reconciled_keys_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} may have lost writes between sites; its log says which site has the losing values"
      - alert: SquallSiteClockDiffers
        expr: abs(squall_site_clock_offset_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has another time than the site {{ $labels.site }}"
      - alert: SquallGroupWithoutPrimary
        expr: squall_group_has_primary == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no primary of its group"
          description: "Writes are refused until a majority of the members answers. `squall-server status` names those that are missing."
      - alert: SquallGroupMemberMissing
        expr: squall_group_members_online < squall_group_members and on (instance) redis_instance_info{role="master"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The group of {{ $labels.instance }} has {{ $value }} members that answer and vote, and more that do not"
      - alert: SquallBackupMissing
        expr: time() - (squall_last_backup_timestamp_seconds > 0) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The last backup of {{ $labels.instance }} is {{ humanizeDuration $value }} old"
          description: "Only servers that were backed up before are watched."
      - alert: SquallBackupBehind
        expr: squall_backup_lag_seconds > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup of {{ $labels.instance }} is {{ humanizeDuration $value }} behind"
          description: "See whether `--backup --follow` is running, and what it prints."
      - alert: SquallCertificateExpires
        expr: squall_tls_certificate_expires_in_seconds > 0 < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ humanizeDuration $value }}"
          description: "Replace its files, and CONFIG SET any tls- parameter, or restart a sentinel."
      - alert: SquallCertificateExpired
        expr: squall_tls_certificate_expires_in_seconds <= 0
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired"
          description: "Peers refuse new connections. Replace its files, and CONFIG SET any tls- parameter, or restart a sentinel."
  - name: squall-sentinel
    rules:
      - alert: SquallSentinelPrimaryDown
        expr: squall_sentinel_primary_down == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} finds the primary of {{ $labels.master_name }} down, and no failover has replaced it"
          description: "If the other sentinels do not report this, only this one is cut off from the primary."
      - alert: SquallSentinelNoQuorum
        expr: squall_sentinel_has_quorum == 0 or squall_sentinel_has_majority == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reaches too few sentinels for a failover of {{ $labels.master_name }}"
          description: "SENTINEL SENTINELS shows which are down."
      - alert: SquallSentinelMissing
        expr: redis_sentinel_master_ok_sentinels < redis_sentinel_master_sentinels
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value }} of the sentinels of {{ $labels.master_name }}"
          description: "If one is gone for good, send SENTINEL RESET to the others, one after another."
      - alert: SquallSentinelNoReplica
        expr: squall_sentinel_promotable_replicas == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} knows no replica of {{ $labels.master_name }} that it could promote"
          description: "Each replica is down, empty or stale, or has replica-priority 0."
      - alert: SquallSentinelFailoverHangs
        expr: squall_sentinel_failover_in_progress == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} can't finish a failover of {{ $labels.master_name }}"
          description: "SENTINEL MASTER shows its step as failover-state."
      - alert: SquallSentinelFailsOverAgainAndAgain
        expr: changes(squall_sentinel_failovers_total[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value }} failovers of {{ $labels.master_name }} in 15 minutes"
          description: "down-after-milliseconds may be shorter than the pauses of the servers or the network."
      - alert: SquallSentinelConflict
        expr: squall_sentinel_conflicts > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports the conflict {{ $labels.kind }} in {{ $labels.master_name }}"
          description: "`squall-server status` names the command that ends it."
      - alert: SquallSentinelTilted
        expr: redis_sentinel_tilt == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stays in TILT mode, and takes no action"
          description: "Its process is paused again and again, as on an overloaded machine."
      - alert: SquallSentinelCannotVote
        expr: squall_sentinel_config_saved == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't write its file, and holds its votes back"
          description: "Its disk is full, read-only or hangs."
