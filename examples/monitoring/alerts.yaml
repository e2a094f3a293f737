# Alerts for Prometheus; docs/reference/metrics.md says what the metrics mean.
#
# Most figures come from the leader. They vanish with it, and a new leader needs time to find and time the same problems.
# So a firing alert selects itself from ALERTS until its figures can be trusted again.
groups:
  - name: concordat
    rules:
      - record: job:concordat_leading:stable
        expr: max by (job) (concordat_leading == 1 and concordat_leading offset 2m == 1)
      - record: participant:concordat_participant_up:unscanned
        expr: max by (job, participant) (concordat_participant_up unless concordat_oldest_in_doubt_seconds)
      - alert: ConcordatNobodyDecides
        expr: |
          max by (job) (last_over_time(concordat_leading[1d])) unless on (job) concordat_leading == 1
          or absent_over_time(concordat_leading[1d])
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: No coordinator decides, so transactions over several databases wait
          description: Start the coordinators that are down. With a majority lost for good, follow docs/operating/incidents.md.
      - alert: ConcordatBranchInDoubt
        expr: |
          max by (job, participant) (concordat_oldest_in_doubt_seconds) > 60
          or max by (job, participant) (ALERTS{alertname="ConcordatBranchInDoubt", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
          or max by (job, participant) (ALERTS{alertname="ConcordatBranchInDoubt", alertstate="firing"})
            and on (job, participant) participant:concordat_participant_up:unscanned
        labels: { severity: critical }
        annotations:
          summary: A prepared branch in {{ $labels.participant }} keeps its locks for more than a minute
          description: "`concordat in-doubt` shows it, the sessions that wait for it, and what happens next."
      - alert: ConcordatOrphanedBranch
        expr: |
          max by (job, participant) (concordat_orphaned_branches) > 0
          or max by (job, participant) (ALERTS{alertname="ConcordatOrphanedBranch", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
          or max by (job, participant) (ALERTS{alertname="ConcordatOrphanedBranch", alertstate="firing"})
            and on (job, participant) participant:concordat_participant_up:unscanned
        labels: { severity: critical }
        annotations:
          summary: A prepared branch in {{ $labels.participant }} belongs to no reachable log, and only an operator can end it
          description: '`concordat in-doubt` shows it. Follow "Orphaned branches" in docs/operating/incidents.md.'
      - alert: ConcordatHalfDone
        expr: |
          max by (job) (concordat_findings_unacknowledged) > 0
          or max by (job) (ALERTS{alertname="ConcordatHalfDone", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
        labels: { severity: critical }
        annotations:
          summary: A transaction did not end alike in all databases
          description: "`concordat list --state heuristic` or `concordat settle` shows it. Correct the data, then acknowledge it."
      - alert: ConcordatDatabaseUnseen
        expr: |
          min by (job, participant) (concordat_participant_up) == 0
          or max by (job, participant) (ALERTS{alertname="ConcordatDatabaseUnseen", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The leader can't look into {{ $labels.participant }}, or its settings make transactions fail
          description: "`concordat status` says why."
      - alert: ConcordatPreparedSlotsRunOut
        expr: |
          max by (job, participant) (concordat_prepared_slots_used)
            > 0.8 * max by (job, participant) (concordat_prepared_slots)
          or max by (job, participant) (ALERTS{alertname="ConcordatPreparedSlotsRunOut", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
          or max by (job, participant) (ALERTS{alertname="ConcordatPreparedSlotsRunOut", alertstate="firing"})
            and on (job, participant) participant:concordat_participant_up:unscanned
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.participant }} can soon prepare no more transactions"
          description: "`concordat in-doubt` shows what is prepared. Raise max_prepared_transactions, or find who leaves branches behind."
      - alert: ConcordatOneLossFromStopping
        expr: |
          max by (job) (concordat_voters_alive) <= floor(max by (job) (concordat_voters) / 2) + 1
            and max by (job) (concordat_voters) > 2
            and max by (job) (concordat_voters_alive) < max by (job) (concordat_voters)
          or max by (job) (ALERTS{alertname="ConcordatOneLossFromStopping", alertstate="firing"})
            unless on (job) job:concordat_leading:stable
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The loss of one more coordinator stops all decisions
          description: Start the one that is down, or replace it (docs/operating/deploy.md).
      - alert: ConcordatDiskLow
        expr: |
          max by (job, instance) (concordat_disk_low) == 1
          or max by (job, instance) (ALERTS{alertname="ConcordatDiskLow", alertstate="firing"})
            and on (job, instance) up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has too little disk space for new transactions"
          description: Free space on the disk of its data directory, or in etcd (docs/operating/etcd.md).
      - alert: ConcordatDiskFillsUp
        expr: predict_linear(concordat_data_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within four hours
          description: Find out what grows there. Never delete files in the data directory.
