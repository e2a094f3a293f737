# Alerts for the gauges of examples/sagas/metrics.mjs; docs/guides/sagas.md says what the states mean.
#
# The gauges vanish when the application is down or can't read its journal. Then a firing alert keeps its last value.
groups:
  - name: concordat sagas
    rules:
      - alert: ConcordatSagaStuck
        expr: |
          max by (job, saga) (concordat_sagas{state="stuck"}) > 0
          or max by (job, saga) (last_over_time(concordat_sagas{state="stuck"}[1d]))
            and on (job, saga) ALERTS{alertname="ConcordatSagaStuck", alertstate="firing"}
            unless on (job) concordat_sagas_readable == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} sagas {{ $labels.saga }} are stuck and need a person"
          description: "`concordat saga list --state stuck` shows why."
      - alert: ConcordatSagaSlow
        expr: |
          max by (job, saga) (concordat_oldest_saga_seconds{state=~"running|turning"}) > 900
          or max by (job, saga) (last_over_time(concordat_oldest_saga_seconds{state=~"running|turning"}[1d]))
            and on (job, saga) ALERTS{alertname="ConcordatSagaSlow", alertstate="firing"}
            unless on (job) concordat_sagas_readable == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A saga {{ $labels.saga }} has been at work for {{ $value | humanizeDuration }}
          description: "`concordat saga list --state running` names it. The application's log says what it tries again, and why."
      - alert: ConcordatSagasStranded
        expr: max by (job, saga, version) (concordat_stranded_sagas) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} sagas {{ $labels.saga }} wait for version {{ $labels.version }}, which no process runs"
          description: Deploy code with that version or a higher one. Version 0 means that no process runs this saga.
      - alert: ConcordatSagasUnreadable
        expr: concordat_sagas_readable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't read the journal of its sagas"
          description: Its log says why. Check the database, the user's privileges and row-level security.
