import { Doubt, type Must } from './scenario-runner.ts'
import type { ServiceProbe } from './service-probe.ts'

/** Asks about branches that the service has never seen. */
export async function unknownBranches(probe: ServiceProbe, must: Must): Promise<void> {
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
      if ((await probe.decide(probe.newTxid(), 'commit')) === 'committed') throw new Doubt('it answered "committed"')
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
