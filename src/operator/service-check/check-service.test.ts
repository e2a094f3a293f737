// @module-tag slow
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import {
  CREDENTIALS,
  type Mistake,
  ScriptedWallet,
  WALLET,
} from '../../../lab/support/service-check/scripted-wallet.ts'
import { httpParticipant } from '../../participant/http/index.ts'
import { checkService } from './check-service.ts'
import type { CheckResult } from './scenario-runner.ts'

function wrong(verdicts: readonly CheckResult[]): readonly string[] {
  return verdicts.filter(({ level }) => level !== 'ok').map(({ rule, found }) => `${rule}: ${found}`)
}

/** The scripted wallet lives in this process: its crash is a request. */
function crashing({ options }: ScriptedWallet) {
  const script = `fetch(process.argv[1]).then((answer) => process.exit(answer.ok ? 0 : 1))`
  return { ...options, restart: `"${process.execPath}" -e "${script}" ${options.url}/crash` }
}

test('a service that keeps the rules is told so, over a crash too', async () => {
  const verdicts = await checkService(crashing(await ScriptedWallet.start()))
  expect(wrong(verdicts)).toEqual([])
  expect(verdicts).toHaveLength(24)
})

test('the authority of a service also holds for the call and the state', async () => {
  const pem = (name: string) => readFileSync(pemFile(name), 'utf8')
  const { options } = await ScriptedWallet.start(undefined, { key: pem('node-key'), cert: pem('node') })
  expect(wrong(await checkService({ ...options, ca: pem('authority') }))).toEqual([])
})

test('the call and the state may redirect, as frameworks do for a missing slash', async () => {
  const { options } = await ScriptedWallet.start()
  const front = createServer((request, response) =>
    response.writeHead(request.method === 'POST' ? 307 : 301, { location: `${options.url}${request.url}` }).end(),
  ).listen(0, '127.0.0.1')
  await once(front, 'listening')
  onTestFinished(() => void front.close())
  const url = `http://127.0.0.1:${(front.address() as AddressInfo).port}`
  const call = { url: `${url}/take`, body: '{}' }
  expect(wrong(await checkService({ ...options, call, stateUrl: `${url}/balance` }))).toEqual([])
})

test('a state that can not be read is a verdict', async () => {
  const { options } = await ScriptedWallet.start()
  const verdicts = await checkService({ ...options, stateUrl: `${options.url}/balanse` })
  expect(wrong(verdicts)).toContainEqual(expect.stringMatching(/GET .*balanse answered 4\d\d/))
})

test.each<[Mistake, RegExp]>([
  ['checksNothing', /^it refuses a request without credentials: it answered with a vote/],
  ['takesAnyAge', /^it refuses a signature that is ten minutes old/],
  ['answersForOthers', /^it refuses a request for a service with another name/],
  ['promisesTheUnknown', /^it does not vote commit for an unknown branch: it voted commit/],
  ['commitsTheUnknown', /^on the decision to commit an unknown branch.*: it answered "committed"/],
  ['abortsOnlyTheKnown', /^on an abort of an unknown branch.*: it answered 404/],
  [
    'forgetsRefusals',
    /^it refuses a call that arrives after its transaction was aborted: it answered the late call with 200/,
  ],
  ['listsNothing', /^it lists the branch as joined.*: the branch is not in its list/],
  ['listsJoinedAsDue', /^it lists the branch as joined.*: dueInMs is 0/],
  ['commitsWithoutEffect', /^on the decision to commit, its users see.*: the users’ view did not change/],
  ['commitsTwice', /^on a repeated commit.*: the users’ view changed from 98 to 95/],
  ['undoesCommits', /^on an abort of a committed branch, it keeps the commit/],
  ['keepsWhatWasAborted', /^on an abort after its vote, it undoes the branch.*: the users’ view changed/],
  ['takesLateCalls', /^once a branch is aborted, it is no longer listed, and late calls.*with 200/],
  ['forgetsVotesInACrash', /^after the crash it keeps its vote: it voted abort/],
  ['hangs', /^it answers authorized requests.*: it did not answer in full within 200 ms/],
])('a service that %s is found out', async (mistake, expected) => {
  const options = crashing(await ScriptedWallet.start(mistake))
  const verdicts = await checkService(mistake === 'hangs' ? { ...options, timeoutMs: 200 } : options)
  const found = wrong(verdicts)
  expect(
    found.some((each) => expected.test(each)),
    found.join('\n'),
  ).toBe(true)
})

test('concordat/http keeps the rules', async () => {
  const journal = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const booked = new Set<string>()
  const aside = new Set<string>()
  const service = await httpParticipant({
    name: WALLET.name,
    cluster: WALLET.clusterId,
    journal,
    credentials: CREDENTIALS,
    prepare: ({ gid }) => {
      if (!aside.has(gid)) throw new Error('nothing was set aside')
    },
    commit: ({ gid }) => {
      if (aside.delete(gid)) booked.add(gid)
      return booked.has(gid) ? undefined : 'unknown'
    },
    abort: ({ gid }) => void aside.delete(gid),
  })
  const answer: RequestListener = async (request, response) => {
    if (request.url === '/booked') {
      response.end(String(booked.size))
      return
    }
    try {
      await service.work(String(request.headers['concordat-tx']), ({ gid }) => void aside.add(gid))
      response.end()
    } catch {
      response.writeHead(409).end()
    }
  }
  const questions = service.node()
  const server = createServer((request, response) =>
    request.url?.startsWith('/v1/') ? questions(request, response) : answer(request, response),
  ).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(async () => {
    server.closeAllConnections()
    server.close()
    await service.close()
    rmSync(journal, { recursive: true })
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const call = { url: `${url}/book`, body: '{}' }
  const verdicts = await checkService({ ...WALLET, url, credentials: CREDENTIALS, call, stateUrl: `${url}/booked` })
  expect(wrong(verdicts)).toEqual([])
  expect(booked.size).toBe(1)
})
