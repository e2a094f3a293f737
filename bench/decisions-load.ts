import { randomBytes } from 'node:crypto'
import type * as base from '../src/base/index.ts'
import type * as client from '../src/client/index.ts'
import type * as ledger from '../src/coordinator/ledger/index.ts'
import type { BranchRecord } from '../src/protocol/index.ts'
import type * as wire from '../src/protocol/wire/index.ts'
import { built } from './lib/built.ts'
import { drive, type Rate, rateOf } from './lib/samples.ts'

/** The size of each decision in the log. */
export const RECORD_BYTES = 256
const TIMEOUT_MS = 30_000

const { makeTxid, systemClock, parseAddress, parseClusterId, ByteWriter } = await built<typeof base>('base')
const { RemoteCoordinators } = await built<typeof client>('client')
const { tcpNetwork } = await built<typeof wire>('protocol/wire')
const { encodeCommands } = await built<typeof ledger>('coordinator/ledger')

/** The load process of `decisions` and others: callers that commit prepared local branches through the real client port. */
export async function open({
  cluster,
  addresses,
}: {
  readonly cluster: string
  readonly addresses: readonly string[]
}) {
  const clusterId = parseClusterId(cluster)
  const port = new RemoteCoordinators({
    addresses: addresses.map((address) => parseAddress(address)!),
    tls: undefined,
    name: 'bench',
    clusterId,
    network: tcpNetwork(),
    clock: systemClock,
    random: Math.random,
    logger: { debug: () => {}, info: () => {}, warn: console.error, error: console.error },
  })
  const branches = branchesFor(RECORD_BYTES)
  const branchIds = branches.map(({ branch }) => branch)

  /** One transaction: its two branches are prepared already, so the commit request is all that stands between it and its decision. */
  const once = async (): Promise<void> => {
    const txid = nextTxid()
    const reply = await port.commit({ clusterId, txid, timeoutMs: TIMEOUT_MS, branches })
    if (reply.kind !== 'outcome' || reply.outcome.kind !== 'committed') {
      throw new Error(`a transaction was not committed: ${JSON.stringify(reply)}`)
    }
    port.ack(txid, branchIds)
  }
  await once()

  return {
    /** Ends after `seconds`, or after `transactions` when that comes first. */
    async run(callers: number, seconds: number, transactions = Infinity): Promise<Rate> {
      let left = transactions
      return rateOf(callers, await drive(callers, seconds, once, () => left-- > 0))
    },
    /** Each caller asks for `forMs`, and once more; the result is pairs of when was asked and when answered. */
    async outage(callers: number, forMs: number): Promise<Float64Array> {
      const answers: number[] = []
      const begunMs = Date.now()
      const loop = async (): Promise<void> => {
        for (let askedMs = begunMs; askedMs - begunMs < forMs;) {
          askedMs = Date.now()
          // What the leader took with it into its death is repeated by the client, and answered like everything else.
          await once()
          answers.push(askedMs, Date.now())
        }
      }
      await Promise.all(Array.from({ length: callers }, loop))
      return Float64Array.from(answers)
    },
  }
}

/** Two local branches whose `commit` record takes exactly so many bytes in the log. */
function branchesFor(recordBytes: number): readonly BranchRecord[] {
  const bare = [branch(0, 'flights', '7654321'), branch(1, 'hotels', '')]
  const missing = recordBytes - sizeOf(bare)
  if (missing < 0) throw new Error(`a record of two branches takes at least ${sizeOf(bare)} bytes`)
  const branches = [bare[0]!, branch(1, 'hotels', 'x'.repeat(missing))]
  if (sizeOf(branches) !== recordBytes)
    throw new Error(`the record takes ${sizeOf(branches)} bytes, not ${recordBytes}`)
  return branches
}

function branch(number: number, participant: string, evidence: string): BranchRecord {
  return { branch: number as base.BranchId, kind: 'local', participant, vote: 'commit', evidence }
}

function sizeOf(branches: readonly BranchRecord[]): number {
  const writer = new ByteWriter()
  encodeCommands([{ kind: 'commit', txid: nextTxid(), branches }], writer)
  return writer.length
}

// Fresh random bytes for each would measure the system's random source.
const random = randomBytes(10)
let made = 0

function nextTxid(): base.Txid {
  made += 1
  random.writeUInt32BE(made >>> 0, 6)
  return makeTxid(Date.now(), random)
}
