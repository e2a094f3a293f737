import type { Publish } from '../../workflows/messages/index.ts'
import { warnOfHeaders } from './dropped-headers.ts'
import { requestsOf } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a BullMQ queue that is used. */
export interface BullMqQueue {
  addBulk(jobs: { name: string; data: unknown; opts?: { jobId?: string } }[]): Promise<unknown>
}

/**
 * Adds jobs to a BullMQ queue. The topic is the job's name, and headers are not sent. The queue drops a repeated id while it keeps the
 * job. Redis needs `appendonly yes`, or it loses jobs in a crash.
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
    warnOfHeaders(messages, 'toBullMq', 'A job has none, so put them into the value.')
    // `addBulk` is a pipeline: a Redis that is out of memory may reject one job and accept the next.
    for (const request of requestsOf(messages, () => false)) {
      await queue.addBulk(
        request.map(({ id, topic, body }) => ({ name: topic, data: JSON.parse(body), opts: { jobId: id } })),
      )
    }
  }
}
