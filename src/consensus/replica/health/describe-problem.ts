import type { NodeId } from '../../../base/index.ts'
import type { MemberProblem } from '../../decision-log/index.ts'
import type { HealthProblem } from './rules/diagnosis.ts'

export function describeProblem(problem: HealthProblem, address: string | undefined): MemberProblem {
  const { kind } = problem
  switch (kind) {
    case 'unreachable':
      return {
        kind,
        state: 'unreachable',
        message: `runs, but node ${namesOf(problem.by)} can't connect to its address ${address ?? '(unknown)'}, so applications can't either, and it should not lead`,
        advice:
          'Compare its listen with that address, and check firewalls and the names in its certificate. The log of the other nodes says why they fail.',
      }
    case 'clientsMiss':
      return {
        kind,
        state: 'clients cut off',
        message: `runs, but ${problem.count === 1 ? 'an application' : `${problem.count} applications`} can't connect to its address ${address ?? '(unknown)'}, so it should not lead`,
        advice:
          'Check the network path from the applications to that address: firewalls, routes, names and certificates.',
      }
    case 'diskFull':
      return {
        kind,
        state: 'disk full',
        message: 'has only the reserve for decisions left on its disk: while it leads, new transactions are refused',
        advice: 'Make room: docs/operating/incidents.md.',
      }
    case 'clockOff': {
      const minutes = Math.round(Math.abs(problem.aheadMs) / 60_000)
      const where = problem.aheadMs > 0 ? 'ahead of' : 'behind'
      return {
        kind,
        state: 'clock wrong',
        message: `has a clock ${minutes} minutes ${where} the other members': while it leads, transactions may be refused as too old or too new`,
        advice: 'Correct the clock of that machine (NTP).',
      }
    }
    case 'answersMissed':
      return {
        kind,
        state: 'cut off',
        message: `has no working connection with ${problem.names.join(', ')}, and other members have: while it leads, branches there may wait with their locks`,
        advice:
          'Check the connection from that machine to the database or service (network, URL, privileges); concordat doctor on that machine says more.',
      }
  }
}

function namesOf(nodes: readonly NodeId[]): string {
  return nodes.length < 2 ? nodes.join() : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`
}
