import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rootCertificates } from 'node:tls'
import { type Clock, type ClusterId, makeTxid, parseBranchId, systemClock, type Txid } from '../../base/index.ts'
import type { ListedBranch, ServiceCredentials } from '../../protocol/http/index.ts'
import { HttpService, HttpStatusError, sendOnce } from '../../protocol/http/index.ts'
import { BRANCH_HEADER, formatBranchTicket } from '../../protocol/index.ts'

type PlainRequest = Omit<Parameters<typeof sendOnce>[1], 'timeoutMs'>

const REDIRECTS = [301, 302, 303, 307, 308]
const REDIRECTS_MAX = 20

/** How to reach a service, and how to observe and restart it. */
export interface ProbeOptions {
  /** As in the coordinators' configuration, without `/v1/…`. */
  readonly url: string
  readonly name: string
  readonly clusterId: ClusterId
  readonly credentials: ServiceCredentials
  /** PEM: the certificate authority of the service. */
  readonly ca?: string | undefined
  /** From the request to the last byte of its answer. */
  readonly timeoutMs: number
  /** An application's call that changes data in the service; the probe POSTs it with a branch ticket. */
  readonly call?: { readonly url: string; readonly body: string } | undefined
  /** A GET shows what users see, for example balances. The answer must change with committed effects only. */
  readonly stateUrl?: string | undefined
  /** A shell command that kills the service with SIGKILL and restarts it. */
  readonly restart?: string | undefined
}

const BRANCH = parseBranchId(0)
/** The time left in every test transaction. */
const LEFT_MS = 30_000
const RESTART_MS_MAX = 30_000

/** Calls a service as coordinators and applications do. Each transaction has one branch there. */
export class ServiceProbe {
  readonly options: ProbeOptions
  readonly #service: HttpService

  constructor(options: ProbeOptions) {
    this.options = options
    this.#service = this.#serviceWith({})
  }

  newTxid(): Txid {
    return makeTxid(Date.now(), randomBytes(10))
  }

  /** Returns the vote, or undefined if the service does not know the branch. @throws Error for an invalid answer */
  async prepare(txid: Txid): Promise<'commit' | 'abort' | 'readOnly' | undefined> {
    return unlessUnknown(this.#service.prepare(txid, BRANCH, LEFT_MS).then(({ vote }) => vote))
  }

  /**
   * Returns how the service says that the branch ended: undefined if this instance does not know the branch, `none` if
   * no instance does.
   */
  async decide(txid: Txid, decision: 'commit' | 'abort'): Promise<'committed' | 'aborted' | 'none' | undefined> {
    const result = await unlessUnknown(this.#service.decide(txid, BRANCH, decision))
    if (result === undefined) return undefined
    if (result.kind === 'endedOtherwise') return result.found
    return decision === 'commit' ? 'committed' : 'aborted'
  }

  /** Sends a decision that the service must carry out. @throws Error that says what it answered instead */
  async end(txid: Txid, decision: 'commit' | 'abort'): Promise<void> {
    const result = await unlessUnknown(this.#service.decide(txid, BRANCH, decision))
    if (result === undefined) throw new Error('it answered 404')
    if (result.kind === 'endedOtherwise') throw new Error(`it says that the branch was ${result.found}`)
  }

  list(): Promise<readonly ListedBranch[]> {
    return this.#service.list()
  }

  async listed(txid: Txid): Promise<ListedBranch | undefined> {
    return (await this.list()).find((each) => each.txid === txid)
  }

  /** Asks for a vote with other credentials, name or clock. @throws Error unless the answer is a vote */
  async prepareAs(other: { credentials?: ServiceCredentials; name?: string; clock?: Clock }): Promise<void> {
    const service = this.#serviceWith(other)
    try {
      await service.prepare(this.newTxid(), BRANCH, LEFT_MS)
    } finally {
      service.close()
    }
  }

  /** The application's call, as part of a transaction. */
  async call(txid: Txid): Promise<{ readonly status: number; readonly text: string }> {
    const { call, clusterId: cluster, name: participant } = this.options
    if (call === undefined) throw new Error('--call is missing')
    const ticket = formatBranchTicket({ cluster, txid, branch: BRANCH, participant, timeoutMs: LEFT_MS })
    const headers = { [BRANCH_HEADER]: ticket, 'content-type': 'application/json' }
    const { status, text } = await this.#send(call.url, { method: 'POST', headers, body: call.body })
    return { status, text: text.trim().slice(0, 200) }
  }

  /** The response body of `stateUrl`; undefined without that URL. */
  async state(): Promise<string | undefined> {
    const { stateUrl } = this.options
    if (stateUrl === undefined) return undefined
    const { status, text } = await this.#send(stateUrl, {})
    if (status >= 300) throw new Error(`GET ${stateUrl} answered ${status}`)
    return text
  }

  /** Runs the restart command and waits until the service answers again. */
  async restart(): Promise<void> {
    // Its output goes to stderr, because stdout is for the results.
    const child = spawn(this.options.restart ?? 'true', { shell: true, stdio: ['inherit', 2, 2] })
    const [code] = (await once(child, 'exit')) as [number | null]
    if (code !== 0) throw new Error(`the --restart command failed with exit code ${code}`)
    const untilMs = performance.now() + RESTART_MS_MAX
    while (true) {
      try {
        await this.list()
        return
      } catch (thrown) {
        if (performance.now() > untilMs) throw thrown
        await new Promise((resolve) => setTimeout(resolve, 100))
      }
    }
  }

  [Symbol.dispose](): void {
    this.#service.close()
  }

  /**
   * Sends a request as an application's `fetch` would: it follows redirects, and trusts the default certificate
   * authorities too, because applications may reach the service at another host than coordinators do.
   */
  async #send(url: string, request: PlainRequest, redirects = 0): ReturnType<typeof sendOnce> {
    const { ca, timeoutMs } = this.options
    const answer = await sendOnce(url, { ...request, timeoutMs, ca: ca && [ca, ...rootCertificates] }).catch(
      (cause: Error) => {
        throw new Error(`${url}: ${cause.message}`, { cause })
      },
    )
    const {
      status,
      headers: { location },
    } = answer
    if (!REDIRECTS.includes(status) || typeof location !== 'string' || redirects === REDIRECTS_MAX) return answer
    // Only 307 and 308 keep the method and the body.
    return this.#send(
      new URL(location, url).href,
      status >= 307 ? request : { headers: request.headers },
      redirects + 1,
    )
  }

  #serviceWith(other: { credentials?: ServiceCredentials; name?: string; clock?: Clock }): HttpService {
    const { url, name, clusterId, credentials, ca, timeoutMs } = this.options
    return new HttpService({
      url: url.replace(/\/+$/, ''),
      name,
      clusterId,
      credentials,
      ca,
      timeoutMs,
      idleMax: 2,
      clock: systemClock,
      ...other,
    })
  }
}

async function unlessUnknown<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer
  } catch (thrown) {
    if (thrown instanceof HttpStatusError && thrown.status === 404) return undefined
    throw thrown
  }
}
