import { type ClusterId, makeGid, sleep, type Txid } from '../../../src/base/index.ts'
import { httpParticipant } from '../../../src/participant/http/index.ts'
import { type InstanceSeams, participant } from '../../../src/participant/index.ts'
import { parseBranchTicket } from '../../../src/protocol/branch-ticket.ts'
import type { Disk } from '../../../src/wal/index.ts'
import type { Process } from '../kernel/process.ts'
import type { SimWorld } from '../kernel/world.ts'
import { DurableVotes } from './durable-votes.ts'
import { SERVICE_CREDENTIALS, serveHttp } from './http-world.ts'
import { ParticipantMachine, type RunningProgram } from './machine.ts'
import type { HandlerBranch, ServiceDatabase, ServiceWork } from './service-database.ts'
import { tappedNetwork } from './tapped-network.ts'

/** The options of a simulated instance of a service. */
export interface ServiceMachineOptions {
  readonly name: string
  readonly instance: number
  readonly host: string
  readonly clusterId: ClusterId
  /** The URL at which the coordinators call it; undefined when it connects to them. */
  readonly url: string | undefined
  readonly database: ServiceDatabase
  readonly lockWaitMs: number
  readonly rewriteRecords: number
  /** The chance that a call of a handler fails. */
  readonly failures: number
  readonly coordinators: () => readonly string[]
  /** Called after the instance has voted to commit. */
  readonly onVote: (machine: ParticipantMachine) => void
}

/** A call to a service in a transaction, and its answer. */
export interface ServiceCall {
  readonly ticket: string
  readonly work: ServiceWork
  /** True when this is the last call for the branch. Then the service may vote with its answer. */
  readonly isLast: boolean
}
/** `headers` contain the vote, if there is one. */
export type ServiceReply =
  { readonly balance: number; readonly headers: Readonly<Record<string, string>> } | { readonly error: string }

/** The fields that matter here in answers to PREPARE and to decisions. */
interface HttpAnswerBody {
  readonly gid?: string
  readonly txid?: Txid
  readonly branch?: number
  readonly vote?: string
  readonly outcome?: string
}

const JOURNAL = '/journal'
const SEGMENT_BYTES = 16 * 1024
/**
 * The types of journal records that contain a vote to commit: `prepared`, and `committed`, which may follow another
 * instance's vote.
 */
const VOTES = [2, 5]

/** A machine with one instance of a service, over the production participant and its journal. */
export class ServiceMachine extends ParticipantMachine {
  /** The address for calls of applications. */
  readonly workAddress: string

  constructor(world: SimWorld, options: ServiceMachineOptions) {
    const name = `${options.name}-${options.instance}`
    super(world, name, options.host, (process, disk) => open(world, votes, options, process, disk))
    this.workAddress = `work:${name}`
    const votes = new DurableVotes(world, this.disk, JOURNAL, VOTES, () => options.onVote(this))
  }
}

async function open(
  world: SimWorld,
  votes: DurableVotes,
  options: ServiceMachineOptions,
  process: Process,
  disk: Disk,
): Promise<RunningProgram> {
  const { name, clusterId, url, coordinators, instance, database } = options
  const by = `${name}-${instance}`
  const shared = { name, cluster: clusterId, journal: JOURNAL, ...handlersOf(options, process) }
  const seams: Partial<InstanceSeams> = {
    clock: process.clock,
    disk,
    randomFill: process.randomFill,
    later: process.later,
    journal: { segmentBytesMax: SEGMENT_BYTES, rewriteRecords: options.rewriteRecords },
    network: tappedNetwork(process.network, (message) => {
      if (message.kind === 'ack') {
        for (const branch of message.branches) database.acknowledged(makeGid(clusterId, message.txid, branch))
      }
      if (message.kind !== 'vote') return
      world.mark(`service: votes ${message.vote}`)
      if (message.vote === 'commit') votes.sent(by, message.txid, message.branch)
    }),
  }
  const http =
    url === undefined ? undefined : await httpParticipant({ ...shared, credentials: SERVICE_CREDENTIALS }, seams)
  const opened = http ?? (await participant({ ...shared, coordinators: coordinators() }, seams))
  if (opened.open().length > 0) world.mark('service: opens with branches in its journal')
  if (url !== undefined && http !== undefined) {
    serveHttp(process, url, async (request) => {
      const answer = await http.answer(request)
      const { vote, txid, branch, gid, outcome } = answer.body as HttpAnswerBody
      // An abort does not count: one instance may acknowledge it while another one votes without being asked. The other
      // instance ends its branch later.
      if (answer.status === 200 && outcome === 'committed') database.acknowledged(gid!)
      if (vote !== undefined) world.mark(`http: votes ${vote}`)
      if (vote === 'commit') votes.sent(by, txid!, branch ?? 0)
      return answer
    })
  }
  takeCalls(process, `work:${by}`, async ({ ticket, work, isLast }) => {
    const balance = await opened.work(ticket, (key) => database.work(process.clock, key, work, options.lockWaitMs))
    const headers = isLast && http !== undefined ? await http.vote(ticket) : {}
    if (Object.keys(headers).length > 0) {
      const { txid, branch } = parseBranchTicket(ticket)
      world.mark('http: votes with its answer')
      votes.sent(by, txid, branch)
    }
    return { balance, headers }
  })
  return {
    failed: opened.failed,
    close: () => opened.close(),
    unsettled: () => {
      const open = opened.open()
      return open.length === 0 ? [] : [`has ${open.length} branches: ${open[0]?.gid} is ${open[0]?.state}`]
    },
  }
}

/**
 * The handlers, as a service's author would write them. Each takes some time before and after its change of the
 * database.
 */
function handlersOf({ database, failures }: ServiceMachineOptions, { clock, random }: Process) {
  const slowly = async <T>(action: () => T): Promise<T> => {
    await sleep(clock, random.below(4))
    if (random.chance(failures)) throw new Error('the database did not answer')
    const done = action()
    await sleep(clock, random.below(4))
    return done
  }
  return {
    prepare: (key: HandlerBranch) => slowly(() => database.prepare(key)),
    commit: (key: HandlerBranch) => slowly(() => database.commit(key)),
    abort: (key: HandlerBranch) => slowly(() => database.abort(key)),
  }
}

function takeCalls(process: Process, address: string, work: (call: ServiceCall) => Promise<ServiceReply>): void {
  process.channels.listen(address, (channel) => {
    channel.onMessage = (value) => {
      const reply = (said: ServiceReply): void => channel.send(said)
      work(value as ServiceCall).then(reply, (error: Error) => reply({ error: error.message }))
    }
  })
}
