# promtool test rules alerts.test.yml
# Each input is healthy for 30 minutes, and then fails.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'flotilla_peer_up{job="flotilla", instance="a", peer="n3"}'
        values: 1+0x29 0+0x70
      - series: 'flotilla_peer_up{job="flotilla", instance="b", peer="n3"}'
        values: 0+0x29 0+0x70
    alert_rule_test:
      - { alertname: FlotillaNodeDown, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaNodeDown
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, peer: n3 }
            exp_annotations:
              summary: No node reaches n3.
              runbook: docs/monitoring.md#flotillanodedown

  - interval: 1m
    input_series:
      - series: 'up{job="flotilla", instance="a"}'
        values: 1+0x29 0+0x70
    alert_rule_test:
      - { alertname: FlotillaScrapeFailed, eval_time: 31m, exp_alerts: [] }
      - alertname: FlotillaScrapeFailed
        eval_time: 33m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: Prometheus cannot scrape a.
              runbook: docs/monitoring.md#flotillascrapefailed

  - interval: 1m
    input_series:
      - series: 'up{job="flotilla", instance="a"}'
        values: 1+0x29 0+0x70
      - series: 'up{job="flotilla", instance="b"}'
        values: 0+0x29 0+0x70
    alert_rule_test:
      - { alertname: FlotillaClusterDown, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaClusterDown
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Prometheus cannot scrape any node.
              runbook: docs/monitoring.md#flotillaclusterdown

  - interval: 1m
    input_series:
      - series: 'flotilla_shards_without_majority{job="flotilla", instance="a"}'
        values: 0+0x29 8+0x70
      - series: 'flotilla_shards_without_majority{job="flotilla", instance="b"}'
        values: 8+0x29 8+0x70
    alert_rule_test:
      - { alertname: FlotillaMajorityLost, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaMajorityLost
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Shards have lost their majority, and refuse writes.
              runbook: docs/monitoring.md#flotillamajoritylost

  - interval: 1m
    input_series:
      - series: 'flotilla_ready{job="flotilla", instance="a"}'
        values: 1+0x29 0+0x70
    alert_rule_test:
      - { alertname: FlotillaNodeNotReady, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaNodeNotReady
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: a is not ready.
              runbook: docs/monitoring.md#flotillanodenotready

  - interval: 1m
    input_series:
      - series: 'flotilla_raft_groups_under_replicated{job="flotilla", instance="a"}'
        values: 0+0x29 3+0x70
    alert_rule_test:
      - { alertname: FlotillaUnderReplicated, eval_time: 39m, exp_alerts: [] }
      - alertname: FlotillaUnderReplicated
        eval_time: 41m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: Raft groups have voters that are down or far behind.
              runbook: docs/monitoring.md#flotillaunderreplicated

  - interval: 1m
    input_series:
      - series: 'flotilla_raft_elections_total{job="flotilla", instance="a"}'
        values: 0+1x29 30+20x60
      - series: 'flotilla_raft_groups{job="flotilla", instance="a"}'
        values: 9+0x29 9+0x70
    alert_rule_test:
      - { alertname: FlotillaFrequentElections, eval_time: 44m, exp_alerts: [] }
      - alertname: FlotillaFrequentElections
        eval_time: 51m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The Raft groups of a keep changing their leaders.
              runbook: docs/monitoring.md#flotillafrequentelections

  - interval: 1m
    input_series:
      - series: 'flotilla_request_errors_total{job="flotilla", instance="a", code="TIMEOUT"}'
        values: 0+0x29 60+60x60
      - series: 'flotilla_request_errors_total{job="flotilla", instance="a", code="BAD_REQUEST"}'
        values: 0+60x29 1800+60x60
    alert_rule_test:
      - { alertname: FlotillaRequestsFailing, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaRequestsFailing
        eval_time: 41m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a, code: TIMEOUT }
            exp_annotations:
              summary: Requests to a fail with TIMEOUT.
              runbook: docs/monitoring.md#flotillarequestsfailing

  - interval: 1m
    input_series:
      - series: 'flotilla_disk_free_bytes{job="flotilla", instance="a"}'
        values: 11+0x29 9+0x70
      - series: 'flotilla_disk_size_bytes{job="flotilla", instance="a"}'
        values: 100+0x29 100+0x70
    alert_rule_test:
      - { alertname: FlotillaDiskSpaceLow, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaDiskSpaceLow
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: a has less than 10% of its disk free.
              runbook: docs/monitoring.md#flotilladiskspacelow

  - interval: 1m
    input_series:
      - series: 'flotilla_keyspace_usage_ratio{job="flotilla", instance="a", keyspace="2", when_full="refuse"}'
        values: 0.85+0x29 0.95+0x70
      - series: 'flotilla_keyspace_usage_ratio{job="flotilla", instance="a", keyspace="1", when_full="evict"}'
        values: 1+0x100
    alert_rule_test:
      - { alertname: FlotillaKeyspaceNearlyFull, eval_time: 29m, exp_alerts: [] }
      - alertname: FlotillaKeyspaceNearlyFull
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, keyspace: "2" }
            exp_annotations:
              summary: The keyspace 2 has used more than 90% of its size limit.
              runbook: docs/monitoring.md#flotillakeyspacenearlyfull

  - interval: 1m
    input_series:
      - series: 'flotilla_lock_age_seconds{job="flotilla", instance="a"}'
        values: 0.002+0x29 30+60x70
    alert_rule_test:
      - { alertname: FlotillaKeysLocked, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaKeysLocked
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: A transaction across groups cannot finish, and its keys are unavailable.
              runbook: docs/monitoring.md#flotillakeyslocked

  - interval: 1m
    input_series:
      - series: 'flotilla_read_only{job="flotilla", instance="a"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaReadOnly, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaReadOnly
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla, instance: a }
            exp_annotations:
              summary: a refuses writes.
              runbook: docs/monitoring.md#flotillareadonly

  - interval: 1m
    input_series:
      - series: 'flotilla_disk_slow{job="flotilla", instance="a"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaDiskSlow, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaDiskSlow
        eval_time: 41m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The disk of a is too slow for a leader.
              runbook: docs/monitoring.md#flotilladiskslow

  - interval: 1m
    input_series:
      - series: 'flotilla_event_loop_delay_seconds_bucket{job="flotilla", instance="a", le="0.065536"}'
        values: 0+100x29 2990+90x60
      - series: 'flotilla_event_loop_delay_seconds_bucket{job="flotilla", instance="a", le="0.262144"}'
        values: 0+100x29 3000+100x60
      - series: 'flotilla_event_loop_delay_seconds_bucket{job="flotilla", instance="a", le="+Inf"}'
        values: 0+100x29 3000+100x60
    alert_rule_test:
      - { alertname: FlotillaEventLoopDelayed, eval_time: 39m, exp_alerts: [] }
      - alertname: FlotillaEventLoopDelayed
        eval_time: 46m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The event loop of a is delayed by more than 100 ms.
              runbook: docs/monitoring.md#flotillaeventloopdelayed

  # b has only a burst of five minutes.
  - interval: 1m
    input_series:
      - series: 'flotilla_saturated_seconds_total{job="flotilla", instance="a"}'
        values: 0+10x29 340+50x70
      - series: 'flotilla_saturated_seconds_total{job="flotilla", instance="b"}'
        values: 0+0x29 60+60x4 300+0x65
    alert_rule_test:
      - { alertname: FlotillaNodeSaturated, eval_time: 39m, exp_alerts: [] }
      - alertname: FlotillaNodeSaturated
        eval_time: 42m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: a has more work than CPU time, and its clients wait.
              runbook: docs/monitoring.md#flotillanodesaturated

  # n2 is cut off only from a. n3 is down for ten minutes.
  - interval: 1m
    input_series:
      - series: 'flotilla_missed_messages_total{job="flotilla", instance="a", peer="n2"}'
        values: 0+0x29 10+10x70
      - series: 'flotilla_peer_up{job="flotilla", instance="a", peer="n2"}'
        values: 1+0x29 0+0x70
      - series: 'flotilla_peer_up{job="flotilla", instance="b", peer="n2"}'
        values: 1+0x100
      - series: 'flotilla_missed_messages_total{job="flotilla", instance="a", peer="n3"}'
        values: 0+0x29 10+10x9 100+0x60
      - series: 'flotilla_peer_up{job="flotilla", instance="a", peer="n3"}'
        values: 1+0x29 0+0x9 1+0x60
    alert_rule_test:
      - { alertname: FlotillaMessagesMissed, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaMessagesMissed
        eval_time: 38m
        exp_alerts: &missed
          - exp_labels: { severity: warning, job: flotilla, peer: n2 }
            exp_annotations:
              summary: The subscribers on n2 miss published messages.
              runbook: docs/monitoring.md#flotillamessagesmissed
      - { alertname: FlotillaMessagesMissed, eval_time: 40m, exp_alerts: *missed }

  - interval: 1m
    input_series:
      - series: 'flotilla_clock_wrong{job="flotilla", instance="a"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaClockWrong, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaClockWrong
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The clock of a differs from those of the other nodes.
              runbook: docs/monitoring.md#flotillaclockwrong

  - interval: 1m
    input_series:
      - series: 'flotilla_certificate_expiry_time_seconds{job="flotilla", instance="a", certificate="node"}'
        values: 2593800+0x29 2593800+0x70
    alert_rule_test:
      - { alertname: FlotillaCertificateExpiring, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaCertificateExpiring
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a, certificate: node }
            exp_annotations:
              summary: The node certificate of a expires within 30 days.
              runbook: docs/monitoring.md#flotillacertificateexpiring

  - interval: 1m
    input_series:
      - series: 'flotilla_leaderless_repair_time_seconds{job="flotilla", instance="a"}'
        values: -84600+0x29 -84600+0x70
    alert_rule_test:
      - { alertname: FlotillaRepairOverdue, eval_time: 89m, exp_alerts: [] }
      - alertname: FlotillaRepairOverdue
        eval_time: 91m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: Leaderless keyspaces on a have had no complete repair for a day.
              runbook: docs/monitoring.md#flotillarepairoverdue

  - interval: 1m
    input_series:
      - series: 'flotilla_node_info{job="flotilla", instance="a", version="0.3.0"}'
        values: 1+0x29 1+0x70
      - series: 'flotilla_node_info{job="flotilla", instance="b", version="0.3.0"}'
        values: 1+0x29 1+0x70
      - series: 'flotilla_node_info{job="flotilla", instance="c", version="0.4.0"}'
        values: _x30 1+0x70
    alert_rule_test:
      - { alertname: FlotillaMixedVersions, eval_time: 89m, exp_alerts: [] }
      - alertname: FlotillaMixedVersions
        eval_time: 91m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: The nodes run different versions.
              runbook: docs/monitoring.md#flotillamixedversions

  - interval: 1m
    input_series:
      - series: 'flotilla_backup_time_seconds{job="flotilla", instance="a"}'
        values: 600+0x1700
      - series: 'flotilla_backup_time_seconds{job="without backups", instance="b"}'
        values: 0+0x1700
    alert_rule_test:
      - { alertname: FlotillaBackupOverdue, eval_time: 26h10m, exp_alerts: [] }
      - alertname: FlotillaBackupOverdue
        eval_time: 26h40m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: The last backup is more than 26 hours old.
              runbook: docs/monitoring.md#flotillabackupoverdue

  - interval: 1m
    input_series:
      - series: 'flotilla_damage_findings{job="flotilla", instance="a", store="engine"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaDataDamaged, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaDataDamaged
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: a has found damage on its disk.
              runbook: docs/monitoring.md#flotilladatadamaged

  - interval: 1m
    input_series:
      - series: 'flotilla_damage_needs_operator{job="flotilla", instance="a"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaDamageNeedsOperator, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaDamageNeedsOperator
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla, instance: a }
            exp_annotations:
              summary: a cannot repair its damage by itself.
              runbook: docs/monitoring.md#flotilladamageneedsoperator

  - interval: 1m
    input_series:
      - series: 'flotilla_disk_failed{job="flotilla", instance="a"}'
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: FlotillaDiskFailed, eval_time: 30m, exp_alerts: [] }
      - alertname: FlotillaDiskFailed
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: A disk error has ended the process of a.
              runbook: docs/monitoring.md#flotilladiskfailed

  - interval: 1m
    input_series:
      - series: 'flotilla_scrub_overdue_seconds{job="flotilla", instance="a"}'
        values: 603060+60x100
    alert_rule_test:
      - { alertname: FlotillaScrubOverdue, eval_time: 34m, exp_alerts: [] }
      - alertname: FlotillaScrubOverdue
        eval_time: 36m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The scrub of a is more than a week late.
              runbook: docs/monitoring.md#flotillascruboverdue

  - interval: 1m
    input_series:
      - series: 'flotilla_scrub_unchecked_files{job="flotilla", instance="a"}'
        values: 0x19 1x30
    alert_rule_test:
      - { alertname: FlotillaScrubIncomplete, eval_time: 24m, exp_alerts: [] }
      - alertname: FlotillaScrubIncomplete
        eval_time: 26m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The last scrub of a could not read all files.
              runbook: docs/monitoring.md#flotillascrubincomplete

  - interval: 1m
    input_series:
      - series: 'flotilla_failing_step_failures{job="flotilla", instance="a", step="command SORT"}'
        values: _x20 3x9 stale
    alert_rule_test:
      - { alertname: FlotillaStepFailing, eval_time: 19m, exp_alerts: [] }
      - alertname: FlotillaStepFailing
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a, step: command SORT }
            exp_annotations:
              summary: The command SORT keeps reaching a limit on a.
              runbook: docs/monitoring.md#flotillastepfailing
      - { alertname: FlotillaStepFailing, eval_time: 31m, exp_alerts: [] }

  - interval: 1m
    input_series:
      - series: 'flotilla_search_memory_missing_bytes{job="flotilla", instance="a"}'
        values: 0x19 1000000x30
    alert_rule_test:
      - { alertname: FlotillaSearchLacksMemory, eval_time: 29m, exp_alerts: [] }
      - alertname: FlotillaSearchLacksMemory
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: a }
            exp_annotations:
              summary: The search indexes of a do not fit into its memory.
              runbook: docs/monitoring.md#flotillasearchlacksmemory
