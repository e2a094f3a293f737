rule_files: [ALERTS]
evaluation_interval: 1m
tests:
  # Nothing is published from 5m, and the tables are unreadable from 10m.
  - interval: 1m
    input_series:
      - { series: 'concordat_outbox_readable{job="shop", instance="a", outbox="shop"}', values: 1x9 0x9 }
      - { series: 'concordat_outbox_oldest_seconds{job="shop", instance="a", outbox="shop"}', values: 0x4 0+60x4 stale }
    promql_expr_test:
      - { eval_time: 7m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="ConcordatOutboxBehind"}', value: 1 }]
      - eval_time: 13m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="ConcordatOutboxUnreadable"}', value: 1 }]
