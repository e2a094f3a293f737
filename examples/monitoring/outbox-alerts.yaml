# Alerts for the gauges of examples/messages/metrics.mjs.
groups:
  - name: concordat outbox
    rules:
      - alert: ConcordatOutboxBehind
        expr: max by (job, outbox) (concordat_outbox_oldest_seconds) > 120
        labels: { severity: critical }
        annotations:
          summary: A message has waited in the outbox {{ $labels.outbox }} for {{ $value | humanizeDuration }}
          description: The publisher's log and `concordat doctor` say why.
      - alert: ConcordatOutboxUnreadable
        expr: concordat_outbox_readable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't read the outbox {{ $labels.outbox }}"
          description: Its log says why. Check the database, the user's privileges and row-level security.
