import type { Txid } from '../../base/index.ts'
import type { CheckRule } from './scenario-runner.ts'
import { InconclusiveResult } from './scenario-runner.ts'
import type { ServiceProbe } from './service-probe.ts'

const LATE_CALL_ADVICE =
  'Remember for a day how branches ended, and answer a late call with 409 before it changes anything.'
const VOTE_ADVICE =
  'Write the vote to disk before you send it, and end the branch only on a decision. (If coordinators of this cluster run and call this service, stop them for this check: they abort its test branches.)'

/** Calls the service in a transaction and commits it. */
export async function committedBranch(probe: ServiceProbe, must: CheckRule): Promise<void> {
  const { restart } = probe.options
  const txid = probe.newTxid()
  let before: string | undefined
  let after: string | undefined
  await must(
    'it accepts a call in a transaction',
    'Read its answer, and correct --call, --data or --state.',
    async () => {
      before = await probe.state()
      await assertCallSucceeds(probe, txid)
    },
  )
  await checkJoined(probe, must, txid)
  await must('it votes commit for that branch, also when asked again', VOTE_ADVICE, () => assertPrepared(probe, txid))
  if (restart !== undefined) {
    const over = probe.newTxid()
    await must('it comes back after a crash', 'Read the service’s output above.', async () => {
      await probe.end(over, 'abort')
      await probe.restart()
    })
    await must('after the crash it keeps its vote', VOTE_ADVICE, () => assertPrepared(probe, txid))
    await must(
      'after the crash it refuses a call for a branch that was aborted before the crash',
      LATE_CALL_ADVICE,
      () => assertLateCallRefused(probe, over),
    )
  }
  await must(
    'on the decision to commit, its users see the change',
    'In one local transaction, apply the prepared changes and record that the branch committed. Then answer 200 with outcome "committed".',
    async () => {
      await probe.end(txid, 'commit')
      after = await probe.state()
      if (before !== undefined && after === before) throw new Error('the users’ view did not change')
    },
  )
  await must(
    'on a repeated commit, it answers "committed" and changes nothing',
    'Remember committed branches for a day, and answer 200 for them.',
    async () => {
      // Two coordinators may send the decision at the same time; one of the two requests may fail.
      await Promise.allSettled([probe.decide(txid, 'commit'), probe.decide(txid, 'commit')])
      await probe.end(txid, 'commit')
      await assertState(probe, after)
    },
  )
  await must(
    'on an abort of a committed branch, it keeps the commit',
    'Answer 409 with BRANCH_ENDED_OTHERWISE and outcome "committed", and change nothing.',
    async () => {
      if ((await probe.decide(txid, 'abort')) !== 'committed')
        throw new Error('its answer does not say that the branch is committed')
      await assertState(probe, after)
    },
  )
  await checkEnded(probe, must, txid, 'committed')
}

/** Calls the service in transactions that abort: after its vote, before its vote, and before the call arrives. */
export async function abortedBranches(probe: ServiceProbe, must: CheckRule): Promise<void> {
  for (const when of ['after', 'before'] as const) {
    const txid = probe.newTxid()
    await must(
      `on an abort ${when} its vote, it undoes the branch, also when the abort is repeated`,
      'In one local transaction, discard the prepared changes and record that the branch aborted. A repeat changes nothing.',
      async () => {
        const before = await probe.state()
        await assertCallSucceeds(probe, txid)
        if (when === 'after') await assertPrepared(probe, txid)
        await probe.end(txid, 'abort')
        await probe.end(txid, 'abort')
        await assertState(probe, before)
      },
    )
    await checkEnded(probe, must, txid, 'aborted')
  }
  await must('it refuses a call that arrives after its transaction was aborted', LATE_CALL_ADVICE, async () => {
    const txid = probe.newTxid()
    await probe.end(txid, 'abort')
    await assertLateCallRefused(probe, txid)
  })
}

async function checkJoined(probe: ServiceProbe, must: CheckRule, txid: Txid): Promise<void> {
  await must(
    'it lists the branch as joined, with the time until the coordinators may end it',
    'List a branch until it has ended, or its locks stay when its application dies. dueInMs is the time left in the ticket plus ten seconds.',
    async () => {
      const listed = await probe.listed(txid)
      if (listed === undefined) throw new Error('the branch is not in its list')
      if (listed.state !== 'joined') throw new Error(`it lists the branch as ${listed.state}`)
      if (listed.dueInMs === 0) throw new Error('dueInMs is 0, so the coordinators would abort the branch at once')
    },
  )
}

async function assertCallSucceeds(probe: ServiceProbe, txid: Txid): Promise<void> {
  const { status, text } = await probe.call(txid)
  if (status >= 300) throw new Error(`it answered the call with ${status}: ${text}`)
}

async function assertPrepared(probe: ServiceProbe, txid: Txid): Promise<void> {
  for (const time of ['', ' when it was asked again']) {
    const vote = await probe.prepare(txid)
    if (vote !== 'commit') throw new Error(`${vote === undefined ? 'it answered 404' : `it voted ${vote}`}${time}`)
  }
  const listed = await probe.listed(txid)
  if (listed?.state !== 'prepared')
    throw new Error(
      listed === undefined ? 'it does not list the branch' : `it lists the branch as ${listed.state}, not as prepared`,
    )
  if (listed.dueInMs !== 0) throw new Error(`it lists the branch with dueInMs ${listed.dueInMs}, not 0`)
}

async function checkEnded(probe: ServiceProbe, must: CheckRule, txid: Txid, ended: string): Promise<void> {
  await must(
    `once a branch is ${ended}, it is no longer listed, and late calls for it are refused`,
    LATE_CALL_ADVICE,
    async () => {
      if ((await probe.listed(txid)) !== undefined) throw new Error('the branch is still in its list')
      await assertLateCallRefused(probe, txid)
    },
  )
}

async function assertLateCallRefused(probe: ServiceProbe, txid: Txid): Promise<void> {
  const before = await probe.state()
  const { status } = await probe.call(txid)
  if (status < 400) throw new Error(`it answered the late call with ${status}`)
  await assertState(probe, before)
}

async function assertState(probe: ServiceProbe, expected: string | undefined): Promise<void> {
  const state = await probe.state()
  if (state !== expected) throw new Error(`the users’ view changed from ${expected?.trim()} to ${state?.trim()}`)
}

/** Asks about branches that the service has never seen. */
export async function unknownBranches(probe: ServiceProbe, must: CheckRule): Promise<void> {
  await must(
    'it does not vote commit for an unknown branch',
    'Vote abort and remember that vote, or answer 404 if another instance may know the branch.',
    async () => {
      const txid = probe.newTxid()
      // Twice, because a vote to abort is as final as a vote to commit.
      for (const time of ['', ' when it was asked again']) {
        const vote = await probe.prepare(txid)
        if (vote === 'commit' || vote === 'readOnly') throw new Error(`it voted ${vote}${time}`)
      }
    },
  )
  await must(
    'on the decision to commit an unknown branch, it does not answer "committed"',
    'The branch’s work is lost, and operators must learn of it. Answer 409 with BRANCH_ENDED_OTHERWISE and outcome "unknown", or 404 if another instance may know the branch. With concordat/http, let `commit` look the branch up, and return "unknown" if it is missing.',
    async () => {
      if ((await probe.decide(probe.newTxid(), 'commit')) === 'committed')
        throw new InconclusiveResult('it answered "committed"')
    },
  )
  const txid = probe.newTxid()
  await must(
    'on an abort of an unknown branch, it answers "aborted", also when the abort is repeated',
    'Answer 200 with outcome "aborted", because there is nothing to undo, and remember the abort.',
    async () => {
      await probe.end(txid, 'abort')
      await probe.end(txid, 'abort')
    },
  )
  await must(
    'it does not vote commit for a branch that was aborted before',
    'Remember aborted branches for a day, and vote abort for them.',
    async () => {
      const vote = await probe.prepare(txid)
      if (vote === 'commit' || vote === 'readOnly') throw new Error(`it voted ${vote}`)
    },
  )
}
