// A rolling upgrade under load, with real processes of an earlier release and of this one. See README.md beside this file.
//
//   node test/compat/rolling-upgrade.mjs <built checkout of the release>
import assert from 'node:assert/strict'
import { execFile, fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import pg from 'pg'

const NAMES = ['a', 'b']
/** Each application is killed when it has reported this many transactions, and the other one too. */
const BETWEEN_KILLS = 100
const current = fileURLToPath(new URL('../..', import.meta.url))
/** Imports a public path of the package in `root`. */
const load = (root, name) => import(pathToFileURL(createRequire(join(root, 'package.json')).resolve(name)).href)

if (process.send !== undefined) await book(JSON.parse(process.argv[2]))
else if (process.argv[2] !== undefined) await upgrade(resolve(process.argv[2]))
else {
  console.error('usage: node test/compat/rolling-upgrade.mjs <built checkout of the release>')
  process.exit(2)
}

/** An application: books its txids in both databases until it is killed, and reports what it was told. */
async function book({ root, urls, coordinators }) {
  const [{ Concordat }, { postgres }] = [await load(root, 'concordat'), await load(root, 'concordat/postgres')]
  const { Pool } = createRequire(join(root, 'package.json'))('pg')
  const databases = NAMES.map((name) => postgres(new Pool({ connectionString: urls[name] }), { name }))
  const concordat = new Concordat({ coordinators })
  const work = async () => {
    for (;;) {
      let txid
      const told = await concordat
        .transaction(async (tx) => {
          txid = tx.txid
          for (const database of databases) await database.query('insert into bookings values ($1)', [txid])
        })
        .then(
          () => 'committed',
          (error) => `${error.code} ${error.cause?.refusal ?? error.reason ?? ''}`.trim(),
        )
      process.send({ txid, told })
    }
  }
  await Promise.all([work(), work(), work(), work()])
}

async function upgrade(release) {
  const [{ LocalServers, freePorts }, folder] = [
    await load(current, './dist/demo/local-databases/index.js'),
    mkdtempSync(join(tmpdir(), 'concordat-upgrade-')),
  ]
  const servers = new LocalServers()
  const children = new Set()
  const watched = (child) => {
    children.add(child)
    return child.once('exit', () => children.delete(child))
  }
  const stop = async (child, signal) => {
    assert(children.has(child), 'a process has exited by itself')
    child.kill(signal)
    await once(child, 'exit')
  }
  try {
    const server = await servers.startPostgres()
    const urls = Object.fromEntries(NAMES.map((name) => [name, server.url(name)]))
    for (const name of NAMES) await query(server.url(), `create database ${name}`)
    for (const name of NAMES) await query(urls[name], 'create table bookings (txid text primary key)')
    const members = (await freePorts(3)).map((port, at) => ({ id: at + 1, address: `127.0.0.1:${port}` }))
    const coordinators = members.map(({ address }) => address)
    const resources = NAMES.map((name) => ({ name, kind: 'postgres', url: urls[name] }))
    const serve = (root, node) => {
      const file = join(folder, `${node}.yaml`)
      const config = { cluster: 'trips', node, data: `./${node}`, members, resources, snapshots: { entries: 500 } }
      writeFileSync(file, JSON.stringify(config))
      const args = [join(root, 'bin/cli/main.js'), 'serve', '--config', file, '--log-level', 'error']
      return watched(spawn(process.execPath, args, { stdio: 'inherit' }))
    }
    const told = new Map()
    const application = (root) => {
      const child = fork(fileURLToPath(import.meta.url), [JSON.stringify({ root, urls, coordinators })])
      child.reported = 0
      return watched(child).on('message', (message) => {
        child.reported++
        told.set(message.txid, message.told)
      })
    }
    const ask = async (...words) => {
      const args = [join(current, 'bin/cli/main.js'), ...words, '--json', '--coordinators', coordinators.join()]
      return JSON.parse((await promisify(execFile)(process.execPath, args).catch((error) => error)).stdout || 'null')
    }

    const nodes = members.map(({ id }) => serve(release, id))
    while ((await ask('list')) === null) await sleep(200)
    const roots = [release, current]
    const applications = roots.map(application)
    const underLoad = async () => {
      const goals = applications.map(({ reported }) => reported + BETWEEN_KILLS)
      for (let tries = 0; applications.some(({ reported }, at) => reported < goals[at]); tries++) {
        assert(tries < 3_000, 'both applications make progress')
        await sleep(20)
      }
    }
    /** Kills both applications under load, and returns when their successors are at work. */
    const step = async (what) => {
      await underLoad()
      await Promise.all(applications.map((child) => stop(child, 'SIGKILL')))
      applications.splice(0, 2, ...roots.map(application))
      await underLoad()
      console.log(`${what}: ${told.size} transactions so far`)
    }
    await step('three old coordinators')
    for (const { id } of members) {
      await stop(nodes[id - 1], id === 2 ? 'SIGTERM' : 'SIGKILL')
      nodes[id - 1] = serve(current, id)
      await step(`node ${id} upgraded`)
    }
    for (const { id } of members) {
      await stop(nodes[id - 1], 'SIGKILL')
      nodes[id - 1] = serve(current, id)
      await step(`node ${id} killed`)
    }
    await Promise.all(applications.map((child) => stop(child, 'SIGKILL')))
    const prepared = () => query(server.url(), 'select gid from pg_prepared_xacts')
    for (let tries = 0; tries < 60 && (await prepared()).length > 0; tries++) await sleep(500)
    assert.deepEqual(await prepared(), [], 'nothing stays prepared')
    assert.match(JSON.stringify(await ask('status')), /"logId":"[0-9a-f]{16}"/, 'the log has its identity')
    assert.equal(children.size, 3, 'all coordinators run')
    await compare(urls, told)
  } finally {
    await Promise.all([...children].map((child) => stop(child, 'SIGKILL')))
    await servers.close()
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Both databases have the same bookings, and these agree with what the applications were told. */
async function compare(urls, told) {
  const [a, b] = await Promise.all(NAMES.map((name) => query(urls[name], 'select txid from bookings order by 1')))
  assert.deepEqual(a, b, 'both databases have the same bookings')
  const booked = new Set(a.map(({ txid }) => txid))
  const counts = {}
  for (const [txid, outcome] of told) {
    counts[outcome] = (counts[outcome] ?? 0) + 1
    if (outcome !== 'TXN_OUTCOME_UNKNOWN')
      assert.equal(booked.has(txid), outcome === 'committed', `${txid}: ${outcome}`)
  }
  console.log(`${booked.size} bookings in both databases, nothing prepared; the applications were told`, counts)
}

async function query(url, text) {
  const client = new pg.Client(url)
  await client.connect()
  return (await client.query(text).finally(() => client.end())).rows
}
