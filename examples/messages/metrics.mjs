import { Gauge } from 'prom-client'

const FIGURES = {
  concordat_outbox_readable: {
    help: '1 if the messages could be counted, and no row was hidden.',
    value: (counts) => (counts === undefined ? 0 : 1),
  },
  concordat_outbox_pending: { help: 'Messages that wait to be published.', value: (counts) => counts?.pending },
  concordat_outbox_oldest_seconds: {
    help: 'How long ago the oldest of them was sent.',
    value: (counts) => counts && counts.oldestMs / 1_000,
  },
}

/**
 * Adds gauges of your outboxes to the metrics of your application: `measureOutboxes({ shop: events })`.
 * `outbox-alerts.yaml` has alerts for them. Each process counts the messages of all, so rules take the `max`.
 */
export function measureOutboxes(outboxes, registers) {
  let reading
  // One count per scrape. If it fails there are no figures: the application's other metrics must not fail with them.
  const count = async ([name, events]) => [name, await events.counts().catch(() => undefined)]
  const read = () => {
    reading ??= Promise.all(Object.entries(outboxes).map(count)).finally(() => {
      reading = undefined
    })
    return reading
  }
  for (const [name, { help, value }] of Object.entries(FIGURES)) {
    const collect = async function () {
      const all = await read()
      this.reset()
      for (const [outbox, counts] of all) if (value(counts) !== undefined) this.set({ outbox }, value(counts))
    }
    new Gauge({ name, help, labelNames: ['outbox'], collect, ...(registers && { registers }) })
  }
}
