/**
 * Adds jobs to a queue of BullMQ: `outbox(concordat, { publish: toBullMq(new Queue('sales', { connection })), … })`.
 * The topic is the job's name. The queue drops a repeated id while it keeps the job. Headers are left out.
 * Redis needs `appendonly yes`, or it forgets jobs when it dies.
 */
export function toBullMq(queue) {
  return async (messages) => {
    // `addBulk` is a pipeline: a Redis that is out of memory may reject one job and accept the next. So each call has one job per key.
    const rounds = []
    const counts = new Map()
    for (const { id, topic, key = id, body } of messages) {
      const round = counts.get(key) ?? 0
      counts.set(key, round + 1)
      rounds[round] ??= []
      rounds[round].push({ name: topic, data: JSON.parse(body), opts: { jobId: id } })
    }
    for (const jobs of rounds) await queue.addBulk(jobs)
  }
}
