// `npm run test:brokers` tests messages against real brokers. It uses the servers that are on this machine, and names the missing ones.
import { spawnSync } from 'node:child_process'
import { existsSync, renameSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { installedPackages } from './lib/packages.mjs'
import { ensureBuilt, ensureInstalled, requireNode, root, run } from './lib/prepare.mjs'

const CLIENTS = {
  amqplib: '2.4.4',
  // The last major version for Node 20.
  '@platformatic/kafka': '1.35.0',
  '@nats-io/jetstream': '3.4.0',
  '@nats-io/transport-node': '3.4.0',
  bullmq: '6.7.12',
  ioredis: '6.2.0',
  kafkajs: '2.2.4',
  // The last one for Node 20. It has no server of its own.
  'pg-boss': '10.4.2',
}

const BROKERS = {
  // Debian's program on PATH wants to be the system's service; this is the server itself.
  rabbitmq: {
    find: () => program('/usr/lib/rabbitmq/bin/rabbitmq-server', 'rabbitmq-server'),
    install: 'rabbitmq-server',
  },
  nats: { find: () => program('nats-server'), install: 'nats-server' },
  bullmq: { find: () => program('redis-server'), install: 'redis-server' },
  kafka: { find: kafkaLibraries, install: 'default-jre-headless maven' },
  // The same server with another client.
  platformatic: { find: kafkaLibraries, install: 'default-jre-headless maven' },
}

requireNode()
ensureInstalled()
ensureBuilt()

const found = {}
for (const [name, { find, install }] of Object.entries(BROKERS)) {
  const place = find()
  if (place === undefined) console.error(`concordat: ${name} is skipped. To test it: apt-get install ${install}`)
  else found[name] = place
}
process.env.CONCORDAT_BROKERS = JSON.stringify({ ...found, clients: installedPackages('broker-clients', CLIENTS) })
const vitest = [
  join(root, 'node_modules/vitest/vitest.mjs'),
  'run',
  'test/messages/brokers.test.ts',
  'test/messages/pg-boss.test.ts',
]
process.exit(run(process.execPath, [...vitest, ...process.argv.slice(2)], { stdio: 'inherit' }))

/** The first of these programs that exists: a path, or a name on PATH. */
function program(...names) {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/usr/local/sbin']
  return names
    .flatMap((name) => (name.includes('/') ? name : folders.map((folder) => join(folder, name))))
    .find(existsSync)
}

/** Kafka's server comes from Maven Central. Returns the class path. */
function kafkaLibraries() {
  if (program('java') === undefined || program('mvn') === undefined) return undefined
  const folder = join(root, 'node_modules/.cache/concordat/kafka')
  if (!existsSync(folder)) {
    console.error('concordat: Maven fetches the server of Apache Kafka …')
    const draft = `${folder}.${process.pid}`
    const goal = ['dependency:copy-dependencies', '-DincludeScope=runtime', `-DoutputDirectory=${draft}`]
    const { status, stdout } = spawnSync('mvn', ['-q', '-B', '-f', join(root, 'test/messages/brokers'), ...goal], {
      encoding: 'utf8',
    })
    if (status !== 0) {
      rmSync(draft, { recursive: true, force: true })
      console.error(`concordat: Maven could not fetch Kafka:\n${stdout}`)
      return undefined
    }
    renameSync(draft, folder)
  }
  return join(folder, '*')
}
