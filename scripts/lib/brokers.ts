// The message brokers that the outbox is tested with, and their clients.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { condaProgram, installFromConda } from './conda.ts'
import { hasProgram, installPackages } from './debian.ts'
import { compilePackage, installedPackages, packagesFolder } from './packages.ts'
import { root } from './prepare.ts'
import { run } from './unstable.ts'

export const BROKER_CLIENTS = {
  amqplib: '2.4.6',
  '@confluentinc/kafka-javascript': '1.11.1',
  '@platformatic/kafka': '2.20.0',
  '@nats-io/jetstream': '3.5.0',
  '@nats-io/transport-node': '3.5.0',
  bullmq: '6.9.14',
  ioredis: '6.2.0',
  // Only for the tests' own consumer and topics.
  kafkajs: '2.2.4',
  // It has no server of its own.
  'pg-boss': '12.45.0',
}

const CONFLUENT = '@confluentinc/kafka-javascript'

/** Whether the native part of Confluent's client loads in this Node.js. */
export function hasConfluentClient(): boolean {
  const cwd = packagesFolder('broker-clients')
  return existsSync(cwd) && spawnSync(process.execPath, ['-e', `require('${CONFLUENT}')`], { cwd }).status === 0
}

/** Its binaries are on GitHub, and its own copy of librdkafka takes minutes to compile. So it is linked with conda-forge's. */
export function buildConfluentClient(): void {
  if (!['g++', 'make', 'python3'].every(hasProgram)) installPackages(['g++', 'make', 'python3'])
  // librdkafka has no program, so one of its dependencies stands in.
  if (condaProgram('librdkafka', 'zstd') === undefined) installFromConda('librdkafka', 'librdkafka=2.14', 'zstd')
  const prefix = join(CACHE, 'librdkafka')
  compilePackage(installedPackages('broker-clients', BROKER_CLIENTS), CONFLUENT, {
    BUILD_LIBRDKAFKA: '0',
    CXXFLAGS: `-O0 -w -I${prefix}/include/librdkafka`,
    LDFLAGS: `-L${prefix}/lib -Wl,-rpath,${prefix}/lib`,
  })
}

const POM = join(root, 'test/messages/brokers/pom.xml')
const KAFKA_VERSION = /<kafka\.version>(.+?)</.exec(readFileSync(POM, 'utf8'))![1]
/** Named after the version, so that a new one is fetched. */
const KAFKA = join(CACHE, `kafka-${KAFKA_VERSION}`)

/** The class path of Kafka's server if it was fetched before. */
export function fetchedKafka(): string | undefined {
  return existsSync(KAFKA) && hasProgram('java') ? join(KAFKA, '*') : undefined
}

/** Kafka's server comes from Maven Central. */
export function fetchKafka(): void {
  if (!hasProgram('java') || !hasProgram('mvn')) installPackages(['default-jre-headless', 'maven'])
  const draft = `${KAFKA}.${process.pid}`
  try {
    const goal = ['dependency:copy-dependencies', '-DincludeScope=runtime', `-DoutputDirectory=${draft}`]
    run('mvn', ['-q', '-B', '-f', POM, ...goal])
    rmSync(KAFKA, { recursive: true, force: true })
    renameSync(draft, KAFKA)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}
