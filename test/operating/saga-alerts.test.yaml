rule_files: [ALERTS]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'concordat_sagas{job="trips", instance="a", saga="book", state="stuck"}', values: _x8 2x40 }
      - { series: 'concordat_sagas{job="trips", instance="b", saga="book", state="waiting"}', values: 5x48 }
      - {
          series: 'concordat_oldest_saga_seconds{job="trips", instance="a", saga="book", state="running"}',
          values: 600+15x80,
        }
      - {
          series: 'concordat_oldest_saga_seconds{job="trips", instance="a", saga="spend", state="waiting"}',
          values: 90000x80,
        }
    alert_rule_test:
      - { eval_time: 1m, alertname: ConcordatSagaStuck, exp_alerts: [] }
      - { eval_time: 6m, alertname: ConcordatSagaSlow, exp_alerts: [] }
      - eval_time: 10m
        alertname: ConcordatSagaStuck
        exp_alerts:
          - exp_labels: { job: trips, saga: book, severity: critical }
            exp_annotations:
              summary: 2 sagas book are stuck and need a person
              description: "`concordat saga list --state stuck` shows why."
      - eval_time: 15m
        alertname: ConcordatSagaSlow
        exp_alerts:
          - exp_labels: { job: trips, saga: book, severity: warning }
            exp_annotations:
              summary: A saga book has been at work for 25m 0s
              description: "`concordat saga list --state running` names it. The application's log says what it tries again, and why."
  # The journal is unreadable from 10m, the application is down from 20m, and at 30m no saga is left.
  - interval: 1m
    input_series:
      - { series: 'concordat_sagas_readable{job="trips", instance="a"}', values: 1x9 0x9 stale _x9 1x5 }
      - { series: 'concordat_sagas{job="trips", instance="a", saga="book", state="stuck"}', values: 2x9 stale }
      - {
          series: 'concordat_oldest_saga_seconds{job="trips", instance="a", saga="book", state="running"}',
          values: 1000x9 stale,
        }
    promql_expr_test:
      - eval_time: 19m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatSagaStuck"}', value: 1 }
          - { labels: '{alertname="ConcordatSagaSlow"}', value: 1 }
          - { labels: '{alertname="ConcordatSagasUnreadable"}', value: 1 }
      - eval_time: 29m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="ConcordatSagaStuck"}', value: 1 }
          - { labels: '{alertname="ConcordatSagaSlow"}', value: 1 }
      - eval_time: 30m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
  # A version is gone for one minute, and from 5m for good.
  - interval: 1m
    input_series:
      - {
          series: 'concordat_stranded_sagas{job="trips", instance="a", saga="book", version="2"}',
          values: _ 3 stale _ _ 3x9,
        }
    alert_rule_test:
      - { eval_time: 4m, alertname: ConcordatSagasStranded, exp_alerts: [] }
      - eval_time: 8m
        alertname: ConcordatSagasStranded
        exp_alerts:
          - exp_labels: { job: trips, saga: book, version: "2", severity: critical }
            exp_annotations:
              summary: 3 sagas book wait for version 2, which no process runs
              description: Deploy code with that version or a higher one. Version 0 means that no process runs this saga.
