import { parseGid } from '../../../src/base/index.ts'
import { timeOf } from '../oracle/index.ts'
import type { SharedState } from './shared.ts'
import type { SimLog } from './sim-log.ts'

/** P7: a prepared branch is no orphan to the log that owns it, unless a guard covers it or its client has moved. */
export function checkPrepared({ world, oracle, logs, transactions }: SharedState): void {
  for (const open of oracle.branches.openOnes()) {
    const { txid, hasClientMoved } = transactions.get(open.txid)!
    oracle.logs.prepared(txid)
    if (hasClientMoved()) continue
    for (const { history, currentLeader } of logs.running) {
      if (currentLeader?.server?.coordinator.needsOperator(txid) !== true) continue
      if (history.owns(txid) && timeOf(txid) >= history.guardMs)
        world.fail('P7', `${open.where} of ${txid} is prepared, and ${history.name} has lost its claim`)
    }
  }
}

/**
 * An operator ends the prepared branches once the status of every log counts exactly these as orphans. The operator
 * knows the decisions of lost logs, so P1 and P8 must still hold. Returns why the run has not settled.
 */
export function endOrphans(shared: SharedState): readonly string[] {
  const { world, oracle, logs, databases } = shared
  const reasons = logs.running.flatMap((log) => miscounts(shared, log))
  if (reasons.length > 0) return reasons
  for (const { name, server } of databases) {
    for (const { gid } of [...server.prepared.all]) {
      const decision = oracle.logs.decisionOf(parseGid(gid)!.txid) ?? 'aborted'
      reasons.push(`${gid} is an orphan in ${name}`)
      if (!server.settleByHand(gid, decision === 'committed' ? 'COMMIT' : 'ROLLBACK')) continue
      world.mark(`orphan ended, ${decision}`)
      world.note(name, `an operator ends the orphan ${gid}: ${decision}`)
    }
  }
  return reasons
}

function miscounts({ databases }: SharedState, { fleet, history }: SimLog): readonly string[] {
  const orphans = fleet.leader?.server?.status().orphans ?? []
  return databases.flatMap(({ name, server }) => {
    const prepared = [...server.prepared.all].length
    const reported = orphans.find((each) => each.name === name)?.count ?? 0
    return reported === prepared
      ? []
      : [`${name} has ${prepared} branches, and ${history.name} reports ${reported} orphans`]
  })
}
