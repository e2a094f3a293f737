import { Gauge } from 'prom-client'

const byState = ({ name, state }) => ({ saga: name, state })

const FIGURES = {
  concordat_sagas: {
    help: 'Sagas that have not ended.',
    labelNames: ['saga', 'state'],
    samples: ({ counts }) => counts.map((each) => [byState(each), each.count]),
  },
  concordat_oldest_saga_seconds: {
    help: 'How long ago the oldest of them began.',
    labelNames: ['saga', 'state'],
    samples: ({ counts }) => counts.map((each) => [byState(each), each.oldestMs / 1_000]),
  },
  concordat_stranded_sagas: {
    help: 'Sagas that are due, and need a version of the code that no running process has.',
    labelNames: ['saga', 'version'],
    samples: ({ stranded }) => stranded.map(({ name, version, count }) => [{ saga: name, version }, count]),
  },
}

/**
 * Adds gauges of `trips`, as `sagas()` returns it, to the metrics of your application. `saga-alerts.yaml` has alerts for them.
 * Each process counts the sagas of all, so rules take the `max`.
 */
export function measureSagas(trips, registers) {
  let reading
  // One count per scrape. If it fails there are no figures: the application's other metrics must not fail with them.
  const read = () => {
    reading ??= Promise.all([trips.counts(), trips.stranded()])
      .then(([counts, stranded]) => ({ counts, stranded }))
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
  for (const [name, { help, labelNames, samples }] of Object.entries(FIGURES)) {
    const collect = async function () {
      const figures = await read()
      this.reset()
      for (const [labels, value] of figures === undefined ? [] : samples(figures)) this.set(labels, value)
    }
    new Gauge({ name, help, labelNames, collect, ...(registers && { registers }) })
  }
}
