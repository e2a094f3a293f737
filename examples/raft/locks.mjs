// A lock service on three processes. Start them in three terminals, and kill and restart them as you like:
//   node locks.mjs 1        node locks.mjs 2        node locks.mjs 3
// Send requests to any of them (ports 8001 to 8003). A lock expires after ten seconds unless its owner renews it:
//   curl -X PUT 'localhost:8001/printer?owner=ann'      curl -X DELETE 'localhost:8002/printer?owner=ann'
import { createServer } from 'node:http'
import { ReplicatedLog } from 'concordat/raft'

const node = Number(process.argv[2])
const { DATA = '.' } = process.env
const members = { 1: '127.0.0.1:7601', 2: '127.0.0.1:7602', 3: '127.0.0.1:7603' }

/** Each lock has an increasing fencing token, so that a protected resource can reject an owner whose lock has expired. */
let state = { lastToken: 0, locks: {} }

// Every node applies the same commands in the same order. The time is part of the command, because the nodes' clocks differ.
const machine = {
  apply({ method, name, owner, nowMs }) {
    const held = state.locks[name]
    const isTheirs = held !== undefined && held.owner !== owner && held.untilMs > nowMs
    if (isTheirs) return { done: false, ...held }
    if (method === 'DELETE') delete state.locks[name]
    else state.locks[name] = { owner, token: ++state.lastToken, untilMs: nowMs + 10_000 }
    return { done: true, ...state.locks[name] }
  },
  snapshot: () => state,
  restore: (saved) => {
    state = saved
  },
}

const log = await ReplicatedLog.open({ node, members, data: `${DATA}/locks-${node}`, machine })

createServer(async ({ method, url }, response) => {
  const { pathname: name, searchParams } = new URL(url, 'http://localhost')
  try {
    const answer = await log.propose({ method, name, owner: searchParams.get('owner'), nowMs: Date.now() })
    response.writeHead(answer.done ? 200 : 409).end(`${JSON.stringify(answer)}\n`)
  } catch (error) {
    response.writeHead(503).end(`${error.message}\n`)
  }
}).listen(8000 + node, '127.0.0.1')
