import { type Clock, waitAtMost } from '../../base/index.ts'
import type { ClaimReply, CoordinatorClient, Refusal, Reply, WaitListener } from '../../protocol/index.ts'
import { refusal } from '../../protocol/index.ts'
import type { DeadlockDetector, WaitSource } from '../deadlock/index.ts'
import type { Coordinator } from './coordinator.ts'

/**
 * The client of a coordinator in the same process (`Concordat.embedded`, tests). A fleet's client follows the leader.
 * This one has no other coordinator to ask, so it repeats a retryable request until `timeoutMs` expires.
 * @param clock measures the timeouts and the pause between two tries
 * @param deadlocks the detector of deadlocks, if there is one
 */
export function localClient(
  coordinator: Coordinator,
  clock: Clock,
  deadlocks?: Pick<DeadlockDetector, 'waiting'>,
): CoordinatorClient {
  let listener: WaitListener | undefined
  const source: WaitSource = {
    abortVictim: (verdict) => {
      queueMicrotask(() => listener?.condemned(verdict))
      return true
    },
  }
  return {
    clusterId: async () => coordinator.clusterId,
    commit: (request) =>
      repeat<Reply>(coordinator, clock, request.timeoutMs, (reply) => coordinator.commit(request, reply)),
    abort: (request, timeoutMs) =>
      repeat<Reply>(coordinator, clock, timeoutMs, (reply) => coordinator.abort(request, reply)),
    inquire: (request, timeoutMs) => {
      if (request.settle) coordinator.running.ended(source, request.txid)
      return repeat<Reply>(coordinator, clock, timeoutMs, (reply) => coordinator.inquireProgress(request, reply))
    },
    claim: (request, timeoutMs) =>
      repeat<ClaimReply>(coordinator, clock, timeoutMs, (reply) => coordinator.claim(request, reply)),
    running: (txids) => coordinator.running.tell(source, txids),
    ack: (txid, branches) => coordinator.ack(txid, branches),
    ...(deadlocks !== undefined && {
      listen: (given) => {
        listener = given
      },
      waiting: (transactions) => deadlocks.waiting(source, transactions),
    }),
    // The coordinator belongs to the caller that created it, so it stays open.
    close: async () => coordinator.running.leave(source),
  }
}

const PAUSE_MS = 20

/** How long after its own deadline a coordinator should have answered. */
const ANSWER_SLACK_MS = 500

/** Repeats a request until its answer is final or its timeout expires. */
async function repeat<Answer extends Reply | ClaimReply>(
  coordinator: Coordinator,
  clock: Clock,
  timeoutMs: number,
  ask: (reply: (reply: Answer) => void) => void,
): Promise<Answer | Refusal> {
  const dueMs = clock.monotonicMs() + timeoutMs
  // An earlier attempt may still take effect, so a later "nothing was done" must not be the final answer.
  let isPending = false
  for (let leftMs = timeoutMs; ; leftMs = dueMs - clock.monotonicMs()) {
    // P8: a log without a majority neither commits nor refuses, so the caller would wait for ever.
    const reply = await waitAtMost(clock, Math.max(0, leftMs) + ANSWER_SLACK_MS, new Promise<Answer>(ask))
    if (reply === undefined) return refusal('OUTCOME_PENDING')
    if (reply.kind !== 'refused') return reply
    isPending ||= reply.code === 'OUTCOME_PENDING'
    const again = reply.retryable && reply.code !== 'SHUTTING_DOWN' && clock.monotonicMs() + PAUSE_MS < dueMs
    if (!again) return isPending ? refusal('OUTCOME_PENDING', reply.leader) : reply
    await pause(coordinator, clock)
  }
}

/**
 * Ends early when the coordinator begins to lead. So the first request needs no timer, which an application's tests may
 * have replaced.
 */
async function pause(coordinator: Coordinator, clock: Clock): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const unobserve = coordinator.observe({ leading: () => resolve() })
  await waitAtMost(clock, PAUSE_MS, promise)
  unobserve()
}
