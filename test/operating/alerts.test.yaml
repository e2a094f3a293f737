rule_files: [ALERTS]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'concordat_leading{job="trips", instance="a"}', values: 1x8 0x40 }
      - { series: 'concordat_leading{job="trips", instance="b"}', values: 0x48 }
      - {
          series: 'concordat_oldest_in_doubt_seconds{job="trips", instance="a", participant="flights"}',
          values: 0x8 15+15x40,
        }
      - { series: 'concordat_orphaned_branches{job="trips", instance="a", participant="hotels"}', values: 0x8 1x40 }
      - { series: 'concordat_findings_unacknowledged{job="trips", instance="a"}', values: 0x8 1x40 }
      - { series: 'concordat_participant_up{job="trips", instance="a", participant="hotels"}', values: 1x8 0x40 }
      - { series: 'concordat_prepared_slots{job="trips", instance="a", participant="flights"}', values: 10x48 }
      - { series: 'concordat_prepared_slots_used{job="trips", instance="a", participant="flights"}', values: 8x8 9x40 }
      - { series: 'concordat_voters{job="trips", instance="a"}', values: 3x48 }
      - { series: 'concordat_voters_alive{job="trips", instance="a"}', values: 3x8 2x40 }
      - { series: 'concordat_disk_low{job="trips", instance="b"}', values: 0x8 1x40 }
    alert_rule_test:
      - { eval_time: 1m, alertname: ConcordatNobodyDecides, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatBranchInDoubt, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatOrphanedBranch, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatHalfDone, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatDatabaseUnseen, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatPreparedSlotsRunOut, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatOneLossFromStopping, exp_alerts: [] }
      - { eval_time: 1m, alertname: ConcordatDiskLow, exp_alerts: [] }
      - eval_time: 10m
        alertname: ConcordatNobodyDecides
        exp_alerts:
          - exp_labels: { job: trips, severity: critical }
            exp_annotations:
              summary: No coordinator decides, so transactions over several databases wait
              description: Start the coordinators that are down. With a majority lost for good, follow docs/operating/incidents.md.
      - eval_time: 10m
        alertname: ConcordatBranchInDoubt
        exp_alerts:
          - exp_labels: { job: trips, participant: flights, severity: critical }
            exp_annotations:
              summary: A prepared branch in flights keeps its locks for more than a minute
              description: "`concordat in-doubt` shows it, the sessions that wait for it, and what happens next."
      - eval_time: 10m
        alertname: ConcordatOrphanedBranch
        exp_alerts:
          - exp_labels: { job: trips, participant: hotels, severity: critical }
            exp_annotations:
              summary: A prepared branch in hotels belongs to no reachable log, and only an operator can end it
              description: '`concordat in-doubt` shows it. Follow "Orphaned branches" in docs/operating/incidents.md.'
      - eval_time: 10m
        alertname: ConcordatHalfDone
        exp_alerts:
          - exp_labels: { job: trips, severity: critical }
            exp_annotations:
              summary: A transaction did not end alike in all databases
              description: "`concordat list --state heuristic` or `concordat settle` shows it. Correct the data, then acknowledge it."
      - eval_time: 10m
        alertname: ConcordatDatabaseUnseen
        exp_alerts:
          - exp_labels: { job: trips, participant: hotels, severity: warning }
            exp_annotations:
              summary: The leader can't look into hotels, or its settings make transactions fail
              description: "`concordat status` says why."
      - eval_time: 10m
        alertname: ConcordatPreparedSlotsRunOut
        exp_alerts:
          - exp_labels: { job: trips, participant: flights, severity: warning }
            exp_annotations:
              summary: "flights can soon prepare no more transactions"
              description: "`concordat in-doubt` shows what is prepared. Raise max_prepared_transactions, or find who leaves branches behind."
      - eval_time: 10m
        alertname: ConcordatOneLossFromStopping
        exp_alerts:
          - exp_labels: { job: trips, severity: warning }
            exp_annotations:
              summary: The loss of one more coordinator stops all decisions
              description: Start the one that is down, or replace it (docs/operating/deploy.md).
      - eval_time: 10m
        alertname: ConcordatDiskLow
        exp_alerts:
          - exp_labels: { job: trips, instance: b, severity: critical }
            exp_annotations:
              summary: "b has too little disk space for new transactions"
              description: Free space on the disk of its data directory, or in etcd (docs/operating/etcd.md).
  - interval: 1m
    input_series:
      - { series: 'concordat_data_free_bytes{job="trips", instance="a"}', values: 1000-1x60 }
      - { series: 'concordat_data_free_bytes{job="trips", instance="b"}', values: 1000-5x60 }
    alert_rule_test:
      - { eval_time: 10m, alertname: ConcordatDiskFillsUp, exp_alerts: [] }
      - eval_time: 30m
        alertname: ConcordatDiskFillsUp
        exp_alerts:
          - exp_labels: { job: trips, instance: b, severity: warning }
            exp_annotations:
              summary: The disk of b will be full within four hours
              description: Find out what grows there. Never delete files in the data directory.
  # All coordinators die at 10m. At 30m another one leads, and finds nothing wrong. Another fleet runs throughout.
  - interval: 1m
    input_series:
      - {
          series: 'concordat_oldest_in_doubt_seconds{job="trips", instance="a", participant="flights"}',
          values: 90x9 stale,
        }
      - { series: 'concordat_orphaned_branches{job="trips", instance="a", participant="flights"}', values: 1x9 stale }
      - { series: 'concordat_participant_up{job="trips", instance="a", participant="flights"}', values: 0x9 stale }
      - { series: 'concordat_prepared_slots{job="trips", instance="a", participant="flights"}', values: 10x9 stale }
      - { series: 'concordat_prepared_slots_used{job="trips", instance="a", participant="flights"}', values: 9x9 stale }
      - { series: 'concordat_findings_unacknowledged{job="trips", instance="a"}', values: 1x9 stale }
      - { series: 'concordat_voters{job="trips", instance="a"}', values: 3x9 stale }
      - { series: 'concordat_voters_alive{job="trips", instance="a"}', values: 2x9 stale }
      - { series: 'concordat_leading{job="trips", instance="a"}', values: 1x9 stale }
      - {
          series: 'concordat_oldest_in_doubt_seconds{job="trips", instance="b", participant="flights"}',
          values: _x30 0x10,
        }
      - { series: 'concordat_orphaned_branches{job="trips", instance="b", participant="flights"}', values: _x30 0x10 }
      - { series: 'concordat_participant_up{job="trips", instance="b", participant="flights"}', values: _x30 1x10 }
      - { series: 'concordat_prepared_slots{job="trips", instance="b", participant="flights"}', values: _x30 10x10 }
      - { series: 'concordat_prepared_slots_used{job="trips", instance="b", participant="flights"}', values: _x30 0x10 }
      - { series: 'concordat_findings_unacknowledged{job="trips", instance="b"}', values: _x30 0x10 }
      - { series: 'concordat_voters{job="trips", instance="b"}', values: _x30 3x10 }
      - { series: 'concordat_voters_alive{job="trips", instance="b"}', values: _x30 3x10 }
      - { series: 'concordat_leading{job="trips", instance="b"}', values: _x30 1x10 }
      - { series: 'concordat_disk_low{job="trips", instance="a"}', values: 1x9 stale _x19 0x10 }
      - { series: 'up{job="trips", instance="a"}', values: 1x9 0x19 1x10 }
      - { series: 'concordat_leading{job="shop", instance="c"}', values: 1x40 }
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatBranchInDoubt"}', value: 1 }
          - { labels: '{alertname="ConcordatOrphanedBranch"}', value: 1 }
          - { labels: '{alertname="ConcordatHalfDone"}', value: 1 }
          - { labels: '{alertname="ConcordatDatabaseUnseen"}', value: 1 }
          - { labels: '{alertname="ConcordatPreparedSlotsRunOut"}', value: 1 }
          - { labels: '{alertname="ConcordatOneLossFromStopping"}', value: 1 }
          - { labels: '{alertname="ConcordatDiskLow"}', value: 1 }
      - eval_time: 29m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatBranchInDoubt"}', value: 1 }
          - { labels: '{alertname="ConcordatOrphanedBranch"}', value: 1 }
          - { labels: '{alertname="ConcordatHalfDone"}', value: 1 }
          - { labels: '{alertname="ConcordatDatabaseUnseen"}', value: 1 }
          - { labels: '{alertname="ConcordatPreparedSlotsRunOut"}', value: 1 }
          - { labels: '{alertname="ConcordatOneLossFromStopping"}', value: 1 }
          - { labels: '{alertname="ConcordatDiskLow"}', value: 1 }
          - { labels: '{alertname="ConcordatNobodyDecides"}', value: 1 }
      # A new leader does not know the age of XA branches, and needs a minute to call a branch an orphan.
      - eval_time: 31m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatBranchInDoubt"}', value: 1 }
          - { labels: '{alertname="ConcordatOrphanedBranch"}', value: 1 }
          - { labels: '{alertname="ConcordatHalfDone"}', value: 1 }
          - { labels: '{alertname="ConcordatDatabaseUnseen"}', value: 1 }
          - { labels: '{alertname="ConcordatPreparedSlotsRunOut"}', value: 1 }
          - { labels: '{alertname="ConcordatOneLossFromStopping"}', value: 1 }
      - eval_time: 33m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
  # The leader can't scan the database from 10m to 20m. Then the branch is gone.
  - interval: 1m
    input_series:
      - { series: 'concordat_leading{job="trips", instance="a"}', values: 1x30 }
      - { series: 'concordat_participant_up{job="trips", instance="a", participant="flights"}', values: 1x9 0x9 1x10 }
      - {
          series: 'concordat_oldest_in_doubt_seconds{job="trips", instance="a", participant="flights"}',
          values: 90x9 stale _x9 0x10,
        }
      - {
          series: 'concordat_orphaned_branches{job="trips", instance="a", participant="flights"}',
          values: 1x9 stale _x9 0x10,
        }
    promql_expr_test:
      - eval_time: 19m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatBranchInDoubt"}', value: 1 }
          - { labels: '{alertname="ConcordatOrphanedBranch"}', value: 1 }
          - { labels: '{alertname="ConcordatDatabaseUnseen"}', value: 1 }
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
  # No coordinator was ever scraped.
  - interval: 1m
    input_series:
      - { series: 'up{job="trips", instance="a"}', values: 0x5 }
    promql_expr_test:
      - eval_time: 1m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatNobodyDecides"}', value: 1 }
