# Alert rules for Prometheus. Each cluster needs its own job, with "flotilla" in its name.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaNodeDown
        expr: max by (job, peer) (flotilla_peer_up) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "No node reaches {{ $labels.peer }}."
          runbook: docs/monitoring.md#flotillanodedown

      - alert: FlotillaScrapeFailed
        expr: up{job=~".*flotilla.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/monitoring.md#flotillascrapefailed

      - alert: FlotillaClusterDown
        expr: max by (job) (up{job=~".*flotilla.*"}) == 0 or absent(up{job=~".*flotilla.*"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape any node."
          runbook: docs/monitoring.md#flotillaclusterdown

      - alert: FlotillaMajorityLost
        expr: min by (job) (flotilla_shards_without_majority) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Shards have lost their majority, and refuse writes."
          runbook: docs/monitoring.md#flotillamajoritylost

      - alert: FlotillaKeysLocked
        expr: max by (job) (flotilla_lock_age_seconds) > 10
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A transaction across groups cannot finish, and its keys are unavailable."
          runbook: docs/monitoring.md#flotillakeyslocked

      - alert: FlotillaNodeNotReady
        expr: flotilla_ready == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          runbook: docs/monitoring.md#flotillanodenotready

      - alert: FlotillaUnderReplicated
        expr: sum by (job) (flotilla_raft_groups_under_replicated) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Raft groups have voters that are down or far behind."
          runbook: docs/monitoring.md#flotillaunderreplicated

      - alert: FlotillaFrequentElections
        expr: increase(flotilla_raft_elections_total[5m]) / flotilla_raft_groups > 3
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The Raft groups of {{ $labels.instance }} keep changing their leaders."
          runbook: docs/monitoring.md#flotillafrequentelections

      - alert: FlotillaRequestsFailing
        expr: sum by (job, instance, code) (rate(flotilla_request_errors_total{code=~"UNAVAILABLE|TIMEOUT|OVERLOADED|READ_ONLY|INTERNAL"}[2m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Requests to {{ $labels.instance }} fail with {{ $labels.code }}."
          runbook: docs/monitoring.md#flotillarequestsfailing

      - alert: FlotillaDiskSpaceLow
        expr: flotilla_disk_free_bytes / flotilla_disk_size_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has less than 10% of its disk free."
          runbook: docs/monitoring.md#flotilladiskspacelow

      - alert: FlotillaKeyspaceNearlyFull
        expr: max by (job, keyspace) (flotilla_keyspace_usage_ratio{when_full="refuse"}) > 0.9 or sum by (job, keyspace) (increase(flotilla_keyspace_refused_writes_total[5m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The keyspace {{ $labels.keyspace }} has used more than 90% of its size limit."
          runbook: docs/monitoring.md#flotillakeyspacenearlyfull

      - alert: FlotillaReadOnly
        expr: flotilla_read_only == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses writes."
          runbook: docs/monitoring.md#flotillareadonly

      - alert: FlotillaDiskSlow
        expr: avg_over_time(flotilla_disk_slow[10m]) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is too slow for a leader."
          runbook: docs/monitoring.md#flotilladiskslow

      - alert: FlotillaDataDamaged
        expr: sum by (job, instance) (flotilla_damage_findings) > 0 or max by (job, instance) (flotilla_rebuilding) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has found damage on its disk."
          runbook: docs/monitoring.md#flotilladatadamaged

      - alert: FlotillaDamageNeedsOperator
        expr: flotilla_damage_needs_operator == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot repair its damage by itself."
          runbook: docs/monitoring.md#flotilladamageneedsoperator

      - alert: FlotillaDiskFailed
        expr: flotilla_disk_failed == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A disk error has ended the process of {{ $labels.instance }}."
          runbook: docs/monitoring.md#flotilladiskfailed

      - alert: FlotillaScrubOverdue
        expr: flotilla_scrub_overdue_seconds > 7 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The scrub of {{ $labels.instance }} is more than a week late."
          runbook: docs/monitoring.md#flotillascruboverdue

      - alert: FlotillaScrubIncomplete
        expr: flotilla_scrub_unchecked_files > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The last scrub of {{ $labels.instance }} could not read all files."
          runbook: docs/monitoring.md#flotillascrubincomplete

      - alert: FlotillaStepFailing
        expr: flotilla_failing_step_failures > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.step }} keeps reaching a limit on {{ $labels.instance }}."
          runbook: docs/monitoring.md#flotillastepfailing

      - alert: FlotillaSearchLacksMemory
        expr: flotilla_search_memory_missing_bytes > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The search indexes of {{ $labels.instance }} do not fit into its memory."
          runbook: docs/monitoring.md#flotillasearchlacksmemory

      - alert: FlotillaEventLoopDelayed
        expr: histogram_quantile(0.99, rate(flotilla_event_loop_delay_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The event loop of {{ $labels.instance }} is delayed by more than 100 ms."
          runbook: docs/monitoring.md#flotillaeventloopdelayed

      - alert: FlotillaNodeSaturated
        expr: rate(flotilla_saturated_seconds_total[2m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has more work than CPU time, and its clients wait."
          runbook: docs/monitoring.md#flotillanodesaturated

      # FlotillaNodeDown covers a node that no other node reaches.
      - alert: FlotillaMessagesMissed
        expr: sum by (job, peer) (rate(flotilla_missed_messages_total[2m])) > 0 unless max by (job, peer) (flotilla_peer_up) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The subscribers on {{ $labels.peer }} miss published messages."
          runbook: docs/monitoring.md#flotillamessagesmissed

      - alert: FlotillaClockWrong
        expr: flotilla_clock_wrong == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from those of the other nodes."
          runbook: docs/monitoring.md#flotillaclockwrong

      - alert: FlotillaCertificateExpiring
        expr: flotilla_certificate_expiry_time_seconds - time() < 30 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 30 days."
          runbook: docs/monitoring.md#flotillacertificateexpiring

      - alert: FlotillaRepairOverdue
        expr: time() - flotilla_leaderless_repair_time_seconds > 86400
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "Leaderless keyspaces on {{ $labels.instance }} have had no complete repair for a day."
          runbook: docs/monitoring.md#flotillarepairoverdue

      - alert: FlotillaMixedVersions
        expr: count by (job) (count by (job, version) (flotilla_node_info)) > 1
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "The nodes run different versions."
          runbook: docs/monitoring.md#flotillamixedversions

      - alert: FlotillaBackupOverdue
        expr: time() - max by (job) (flotilla_backup_time_seconds > 0) > 26 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The last backup is more than 26 hours old."
          runbook: docs/monitoring.md#flotillabackupoverdue
