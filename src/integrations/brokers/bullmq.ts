import type { Publish, WaitingMessage } from '../../workflows/messages/index.ts'
import { requestsOf } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a BullMQ queue that is used. */
export interface BullMqQueue {
  addBulk(
    jobs: { name: string; data: unknown; opts?: { jobId?: string; headers?: Record<string, string> } }[],
  ): Promise<unknown>
}

/**
 * Adds jobs to a BullMQ queue. The topic is the job's name, and workers find the headers in `job.opts.headers`. The queue drops a
 * repeated id while it keeps the job. Redis needs `appendonly yes`, or it loses jobs in a crash.
 *
 * @throws InvalidOptionsError
 * @example
 * import { type BullMqQueue, toBullMq } from 'concordat/brokers'
 * import { outbox } from 'concordat/messages'
 *
 * declare const queue: BullMqQueue // new Queue('sales', { connection })
 * const events = outbox(concordat, { database: flights, name: 'trips', publish: toBullMq(queue) })
 */
export function toBullMq(queue: BullMqQueue): Publish {
  requireMethod(queue, 'addBulk', 'queue', 'a Queue of BullMQ')
  return async (messages) => {
    // `addBulk` is a pipeline: a Redis that is out of memory may reject one job and accept the next.
    for (const request of requestsOf(messages, () => false)) await queue.addBulk(request.map(toJob))
  }
}

/** A job has no headers, but BullMQ stores the options that it does not know. */
function toJob({ id, topic, body, headers }: WaitingMessage) {
  return {
    name: topic,
    data: JSON.parse(body),
    opts: { jobId: id, ...(Object.keys(headers).length > 0 && { headers }) },
  }
}
