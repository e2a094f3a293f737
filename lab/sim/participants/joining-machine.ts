import type { BranchId, ClusterId, Txid } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import { joining } from '../../../src/participant/joining/index.ts'
import { type CallReport, parseCallReport, REPORT_HEADER } from '../../../src/protocol/index.ts'
import type { Process } from '../kernel/process.ts'
import type { SimWorld } from '../kernel/world.ts'
import { ParticipantMachine, type RunningProgram } from './machine.ts'

/** Applications sign their tickets with it. */
export const TICKET_SECRET = 'the secret of the simulated bank'

/** The options of a simulated instance of a service that joins its callers' transactions. */
export interface JoiningMachineOptions<Work> {
  readonly name: string
  readonly host: string
  readonly clusterId: ClusterId
  readonly coordinators: () => readonly string[]
  /** Called for each prepared branch that a report names, before the report is sent. */
  readonly onVote: (machine: ParticipantMachine, txid: Txid, branch: BranchId) => void
  /** The service's own code: its database, and the work of a call. Resolves to the balance that it read. */
  readonly program: (process: Process) => {
    readonly resource: Resource<unknown>
    readonly handler: (tx: Transaction, work: Work) => Promise<number>
  }
}

/** A call to the service. */
export interface JoiningCall<Work> {
  readonly headers: Readonly<Record<string, string>>
  readonly work: Work
}

/** The answer to a call. Its headers contain the report; `balance` is undefined when the call failed. */
export interface JoiningAnswer {
  readonly headers: Readonly<Record<string, string>>
  readonly balance: number | undefined
  readonly message: string
}

/** A machine with a service that uses the production `joining`. It stores nothing on disk. */
export class JoiningMachine<Work> extends ParticipantMachine {
  readonly workAddress: string

  constructor(world: SimWorld, options: JoiningMachineOptions<Work>) {
    super(world, options.name, options.host, (process) => open(world, options, process, voted))
    const voted = (txid: Txid, branch: BranchId): void => options.onVote(this, txid, branch)
    this.workAddress = `joins:${options.name}`
  }
}

async function open<Work>(
  world: SimWorld,
  { name, clusterId, coordinators, program }: JoiningMachineOptions<Work>,
  process: Process,
  voted: (txid: Txid, branch: BranchId) => void,
): Promise<RunningProgram> {
  const { clock, network, randomFill, later } = process
  const { resource, handler } = program(process)
  const joins = await joining(
    { coordinators: coordinators(), cluster: clusterId, resources: [resource], secret: TICKET_SECRET },
    { clock, network, randomFill, later },
  )
  const answer = async ({ headers, work }: JoiningCall<Work>, signal: AbortSignal): Promise<JoiningAnswer> => {
    let [balance, message]: [number | undefined, string] = [undefined, 'refused']
    const response = await joins.fetch(async (request) => {
      try {
        balance = await handler(joins.transaction(request)!, work)
      } catch (thrown) {
        message = (thrown as Error).message
      }
      return new Response(null, { status: balance === undefined ? 409 : 200 })
    })(requestOf(name, headers, signal))
    if (process.alive) {
      const report = parseCallReport(response.headers.get(REPORT_HEADER)!)!
      world.mark(`joining: answers ${response.status}`)
      world.mark(`joining: ${meaningOf(report)}`)
      for (const { branch } of report.branches) voted(report.txid, branch)
    }
    return { headers: Object.fromEntries(response.headers), balance, message }
  }
  process.channels.listen(`joins:${name}`, (channel) => {
    const hangUp = new AbortController()
    channel.onClose = () => hangUp.abort()
    channel.onMessage = async (call) => channel.send(await answer(call as JoiningCall<Work>, hangUp.signal))
  })
  return {
    failed: new Promise(() => {}),
    close: () => joins.close(),
    unsettled: () => (joins.openCount === 0 ? [] : [`has ${joins.openCount} joined calls`]),
  }
}

function meaningOf({ state, branches, why }: CallReport): string {
  if (state === 'joined') return branches.length > 0 ? 'votes commit' : 'votes readOnly'
  if (state.endsWith('Vote')) return 'votes abort'
  const refusal = why?.match(/^JOIN_\w+/)
  return refusal ? `refuses, ${refusal[0]}` : `reports ${state}`
}

/** With the option `signal`, the request would follow it through a weak reference, and the garbage collector would take part in the run. */
function requestOf(name: string, headers: JoiningCall<unknown>['headers'], signal: AbortSignal): Request {
  return Object.defineProperty(new Request(`http://${name}.test/`, { headers }), 'signal', { value: signal })
}
