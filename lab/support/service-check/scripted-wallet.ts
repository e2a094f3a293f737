import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createTlsServer, type ServerOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { parseClusterId, parseGid } from '../../../src/base/index.ts'
import { BRANCH_HEADER, parseBranchTicket } from '../../../src/protocol/branch-ticket.ts'
import { checkCredentials, type ServiceCredentials } from '../../../src/protocol/http/index.ts'

export const WALLET = { name: 'wallet', clusterId: parseClusterId('check'), timeoutMs: 60_000 } as const
export const CREDENTIALS: ServiceCredentials = { secret: 'a secret of this test' }

/** Mistakes of services; each changes one line of the wallet. */
export type Mistake =
  | 'checksNothing'
  | 'takesAnyAge'
  | 'answersForOthers'
  | 'promisesTheUnknown'
  | 'commitsTheUnknown'
  | 'abortsOnlyTheKnown'
  | 'forgetsRefusals'
  | 'listsNothing'
  | 'listsJoinedAsDue'
  | 'commitsWithoutEffect'
  | 'commitsTwice'
  | 'undoesCommits'
  | 'keepsWhatWasAborted'
  | 'takesLateCalls'
  | 'forgetsVotesInACrash'
  | 'hangs'

type State = 'joined' | 'prepared' | 'committed' | 'aborted'

interface Question {
  readonly txid: string
  readonly branch: number
  readonly gid: string
  readonly participant: string
}

/** A service that subtracts 1 from its balance with each call, and makes at most one mistake. */
export class ScriptedWallet {
  readonly #mistake: Mistake | undefined
  readonly #branches = new Map<string, State>()
  #balance = 100
  #url = ''

  private constructor(mistake: Mistake | undefined) {
    this.#mistake = mistake
  }

  static async start(mistake?: Mistake, tls?: ServerOptions): Promise<ScriptedWallet> {
    const wallet = new ScriptedWallet(mistake)
    const serve: RequestListener = async (request, response) => {
      const [status, body] = wallet.#answer(request, await text(request))
      if (status === 0) return
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
    }
    const server = (tls === undefined ? createServer(serve) : createTlsServer(tls, serve)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    wallet.#url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`
    onTestFinished(() => {
      server.closeAllConnections()
      server.close()
    })
    return wallet
  }

  get options() {
    const { clusterId, name, timeoutMs } = WALLET
    const call = { url: `${this.#url}/take`, body: '{}' }
    return {
      url: this.#url,
      clusterId,
      name,
      timeoutMs,
      credentials: CREDENTIALS,
      call,
      stateUrl: `${this.#url}/balance`,
    }
  }

  /** Loses what a killed process with this mistake would lose. */
  crash(): void {
    if (this.#mistake !== 'forgetsVotesInACrash') return
    for (const [gid, state] of this.#branches) if (state === 'prepared') this.#branches.delete(gid)
  }

  #has(mistake: Mistake): boolean {
    return this.#mistake === mistake
  }

  #answer({ method = '', url = '', headers }: IncomingMessage, body: string): readonly [number, unknown] {
    if (url === '/crash') return [200, this.crash()]
    if (url === '/balance') return [200, this.#balance]
    if (url === '/take') return this.#take(String(headers[BRANCH_HEADER]))
    if (this.#has('hangs')) return [0, undefined]
    const seconds = this.#has('takesAnyAge')
      ? Number(/t=(\d+)/.exec(String(headers['concordat-signature']))?.[1])
      : Date.now() / 1_000
    const objection = checkCredentials(
      CREDENTIALS,
      seconds,
      { method, target: url, body },
      (name) => headers[name] as string,
    )
    if (objection !== undefined && !this.#has('checksNothing')) return [401, { code: 'WHO', message: objection }]
    if (method === 'GET') return [200, { participant: WALLET.name, branches: this.#list() }]
    const question = JSON.parse(body) as Question
    if (question.participant !== WALLET.name && !this.#has('answersForOthers')) return [409, {}]
    return this.#carryOut(url, question)
  }

  #take(ticket: string): readonly [number, unknown] {
    const { txid, branch } = parseBranchTicket(ticket)
    const gid = `cdt_${WALLET.clusterId}_${txid}_${branch}`
    if (this.#branches.has(gid) && !this.#has('takesLateCalls')) return [409, 'too late']
    this.#branches.set(gid, 'joined')
    this.#balance -= 1
    return [200, 'taken']
  }

  #carryOut(url: string, { txid, branch, gid }: Question): readonly [number, unknown] {
    const names = { txid, branch, gid }
    const was = this.#branches.get(gid)
    if (url === '/v1/prepare') return [200, { ...names, vote: this.#vote(gid, was) }]
    const outcome = url === '/v1/commit' ? 'committed' : 'aborted'
    if (was === undefined && outcome === 'committed' && !this.#has('commitsTheUnknown')) return [404, {}]
    if (was === undefined && outcome === 'aborted' && this.#has('abortsOnlyTheKnown')) return [404, {}]
    const isOver = was === 'committed' || was === 'aborted'
    if (isOver && was !== outcome && !this.#has('undoesCommits'))
      return [409, { ...names, code: 'BRANCH_ENDED_OTHERWISE', outcome: was }]
    if (outcome === 'aborted' && was !== undefined && was !== 'aborted' && !this.#has('keepsWhatWasAborted'))
      this.#balance += 1
    // The others take the money off when they are called.
    if (outcome === 'committed' && this.#has('commitsTwice')) this.#balance -= 1
    if (outcome === 'committed' && this.#has('commitsWithoutEffect') && !isOver) this.#balance += 1
    if (!(this.#has('forgetsRefusals') && was === undefined)) this.#branches.set(gid, outcome)
    return [200, { ...names, outcome }]
  }

  #vote(gid: string, was: State | undefined): 'commit' | 'abort' {
    if (was === undefined && this.#has('promisesTheUnknown')) return 'commit'
    if (was === undefined && !this.#has('forgetsRefusals')) this.#branches.set(gid, 'aborted')
    if (was === 'joined') this.#branches.set(gid, 'prepared')
    return was === undefined || was === 'aborted' ? 'abort' : 'commit'
  }

  #list(): readonly object[] {
    if (this.#has('listsNothing')) return []
    return [...this.#branches]
      .filter(([, state]) => state === 'joined' || state === 'prepared')
      .map(([gid, state]) => {
        const { txid, branch } = parseGid(gid) ?? {}
        const dueInMs = state === 'joined' && !this.#has('listsJoinedAsDue') ? 40_000 : 0
        return { txid, branch, gid, state, dueInMs }
      })
  }
}
