import type { Action, Fault, Scenario, Work } from './scenario.ts'

const COMMIT = { at: 'decide', in: 'flights' } as const
const RESOLVE: Action = { by: 'first', do: 'resolve' }
const OUTCOME: Action = { by: 'first', do: 'outcome', presumeAbort: 'always' }
const RELEASE: Action = { by: 'application', do: 'release' }

function script(work: Work, faults: readonly Fault[], ...later: readonly Action[]): Scenario {
  return { decideIn: 'PostgreSQL', actions: [{ by: 'application', do: 'transaction', work, faults }, ...later] }
}

/** Scenarios that every run has. Together they need each step of the model that one history allows. */
export const SCRIPTS = {
  'a commit': script('parameters', [], { by: 'first', do: 'clean up' }),
  'a refused vote': script('violates hotels', []),
  'a refused COMMIT': script('violates flights', []),
  'an error of the application': script('throws', []),
  'a crash before COMMIT': script('text', [{ ...COMMIT, hits: 'request', fate: 'lost', also: 'crash' }], RESOLVE, {
    by: 'second',
    do: 'pass watermark',
  }),
  'a crash after COMMIT': script('text', [{ ...COMMIT, hits: 'reply', fate: 'lost', also: 'crash' }], RESOLVE),
  'a lost reply to COMMIT': script('text', [{ ...COMMIT, hits: 'reply', fate: 'lost' }]),
  'a terminated session': script('text', [{ ...COMMIT, hits: 'request', fate: 'terminated' }]),
  'recovery before the insert': script(
    'text',
    [{ at: 'insert', in: 'flights', hits: 'request', fate: 'delayed' }],
    RESOLVE,
  ),
  'recovery before COMMIT': script('text', [{ ...COMMIT, hits: 'request', fate: 'delayed' }], RESOLVE),
  'a cleanup before the last branch commits': script(
    'text',
    [{ at: 'commit', in: 'hotels', hits: 'request', fate: 'delayed' }],
    { by: 'first', do: 'clean up', faults: [{ at: 'commit', in: 'hotels', hits: 'request', fate: 'lost' }] },
  ),
  'an inquiry after the session was lost, and before COMMIT': script(
    'text',
    [{ at: 'prepare', in: 'hotels', hits: 'reply', fate: 'delayed' }],
    { by: 'application', do: 'disconnect' },
    OUTCOME,
    RELEASE,
  ),
  'a lost COMMIT, and then a lost rollback': script(
    'text',
    [
      { ...COMMIT, hits: 'request', fate: 'lost' },
      { at: 'roll back', in: 'hotels', hits: 'request', fate: 'lost' },
    ],
    { by: 'application', do: 'wait' },
  ),
} satisfies Record<string, Scenario>
