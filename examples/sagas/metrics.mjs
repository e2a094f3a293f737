import { Gauge } from 'prom-client'

const FIGURES = {
  concordat_sagas: { help: 'Sagas that have not ended.', value: ({ count }) => count },
  concordat_oldest_saga_seconds: {
    help: 'How long ago the oldest of them began.',
    value: ({ oldestMs }) => oldestMs / 1_000,
  },
}

/**
 * Adds gauges of `trips`, as `sagas()` returns it, to the metrics of your application. `saga-alerts.yaml` has alerts for them.
 * Each process counts the sagas of all, so rules take the `max`.
 */
export function measureSagas(trips, registers) {
  let reading
  // One query per scrape. If it fails there are no figures: the application's other metrics must not fail with them.
  const read = () => {
    reading ??= trips
      .counts()
      .catch(() => undefined)
      .finally(() => {
        reading = undefined
      })
    return reading
  }
  new Gauge({
    name: 'concordat_sagas_readable',
    help: '1 if the sagas could be counted, so that missing figures mean that there are none.',
    async collect() {
      this.set((await read()) === undefined ? 0 : 1)
    },
    ...(registers && { registers }),
  })
  for (const [name, { help, value }] of Object.entries(FIGURES)) {
    const collect = async function () {
      const counts = (await read()) ?? []
      this.reset()
      for (const count of counts) this.set({ saga: count.name, state: count.state }, value(count))
    }
    new Gauge({ name, help, labelNames: ['saga', 'state'], collect, ...(registers && { registers }) })
  }
}
