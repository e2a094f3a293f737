import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { resolve } from 'node:path'
import { systemClock } from '../../../src/base/index.ts'
import type * as Core from '../../../src/exports/concordat.ts'
import type * as Http from '../../../src/exports/http.ts'
import type { Untyped } from '../stacks/client.ts'
import type { BranchHandlers, OwnService, OwnServiceParts, Sql } from './participants.ts'

const NAME = 'early'
const SECRET = 'a secret of the early voter'
const DAY_MS = 86_400_000

/** An HTTP service that votes in its response. It listens before it starts, because the coordinator's configuration needs its URL. */
export interface EarlyVoter {
  readonly configured: object
  start(sql: Sql, parts: Pick<OwnServiceParts, 'load' | 'options'>): Promise<OwnService>
}

export async function listenAsEarlyVoter(): Promise<EarlyVoter> {
  const server = createServer((_, response) => response.writeHead(503).end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  const start: EarlyVoter['start'] = async (sql, { load, options: { coordinators: _, ...options } }) => {
    const { outside, service }: typeof Core = await load('concordat')
    const { httpParticipant }: typeof Http = await load('http')
    const branches = new Map<string, BranchHandlers>()
    const commit = ({ gid }: { gid: string }): Untyped => branches.get(gid)?.commit(sql)
    const journal = mkdtempSync(resolve('journal-'))
    let skippedMs = 0
    const own = await httpParticipant(
      { ...options, name: NAME, journal, credentials: { secret: SECRET }, prepare() {}, commit, abort() {} },
      { clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs } },
    )
    server.removeAllListeners('request').on('request', own.node())
    return {
      async call(tx, handlers, fault) {
        const branch = await tx.enlist(service(NAME))
        // An earlier release ignores the mark, which is a leading zero in the milliseconds.
        const ticket = fault === 'forbidden-vote' ? branch.ticket().replace(/;0(\d+)$/, ';$1') : branch.ticket()
        await outside(() => own.work(ticket, ({ gid }) => branches.set(gid, handlers).get(gid)!.work(sql)))
        const headers = await outside(() => own.vote(ticket))
        branch.answered(headers)
        return Object.keys(headers).length > 0
      },
      isIdle() {
        // All programs have ended, so the branches that were left out may as well be due.
        skippedMs = DAY_MS
        return own.open().length === 0
      },
      async close() {
        await own.close()
        server.close().closeAllConnections()
        rmSync(journal, { recursive: true })
      },
    }
  }
  return { configured: { name: NAME, url, secret: SECRET }, start }
}
