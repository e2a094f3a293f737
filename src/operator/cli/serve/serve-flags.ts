import { type Command, Option, type OptionValues } from 'commander'
import type { FlagOverride } from '../../../coordinator/config/index.ts'

/** The flags of `serve`, each with the key of the configuration that it sets, and its help. */
const CONFIG_FLAGS: readonly (readonly [flag: string, key: string, help: string])[] = [
  ['--cluster <id>', 'cluster', 'name of the fleet'],
  ['--node <n>', 'node', "this coordinator's number"],
  ['--data <directory>', 'data', 'data directory'],
  ['--listen <host:port>', 'listen', "address to listen on, if not this member's address"],
  [
    '--members <id=host:port,…>',
    'members',
    'all coordinators of a new fleet, this one included; with --join, some of the existing members',
  ],
  ['--join', 'join', 'with an empty data directory: wait until an operator adds this node to an existing fleet'],
  ['--resources <name=url,…>', 'resources', 'databases in which to settle branches left behind'],
  ['--tls-key <file>', 'tls.key', 'private key (PEM)'],
  ['--tls-cert <file>', 'tls.cert', 'certificate (PEM)'],
  ['--tls-ca <file>', 'tls.ca', 'certificate authority of other nodes and of clients (PEM)'],
  ['--heartbeat-ms <ms>', 'raft.heartbeatMs', 'Raft heartbeat'],
  [
    '--election-timeout-ms <ms>',
    'raft.electionTimeoutMs',
    'Raft election timeout; the actual one is random, up to twice as long',
  ],
  ['--segment-bytes <n>', 'raft.segmentBytes', 'size of each new file of the log'],
  ['--open-max <n>', 'transactions.openMax', 'limit of open transactions'],
  ['--client-open-max <n>', 'clients.openMax', 'limit of open transactions of one application'],
  ['--client-branches-max <n>', 'clients.branchesMax', 'limit of the branches in them'],
  ['--client-bytes-max <n>', 'clients.bytesMax', 'limit of their bytes'],
  ['--keep-ms <ms>', 'transactions.keepMs', 'how long outcomes are remembered'],
  ['--keep-count <n>', 'transactions.keepCount', 'how many outcomes are remembered'],
  ['--scan-ms <ms>', 'resolver.scanMs', 'how often to scan databases for branches left behind'],
  ['--grace-ms <ms>', 'resolver.graceMs', 'how long a branch may be in doubt before the resolver acts'],
  ['--snapshot-bytes <n>', 'snapshots.bytes', 'take a snapshot after this many bytes of log'],
  ['--snapshot-entries <n>', 'snapshots.entries', 'take a snapshot after this many log entries'],
  ['--tail-bytes <n>', 'snapshots.tailBytes', 'bytes of log to keep before a snapshot, for slow followers'],
  ['--tail-entries <n>', 'snapshots.tailEntries', 'log entries to keep before a snapshot, for slow followers'],
  ['--metrics <host:port>', 'metrics.listen', 'serve metrics and health probes over HTTP on this address'],
  [
    '--traces <url>',
    'traces.url',
    'send spans of sampled transactions to this OpenTelemetry collector (OTLP over HTTP)',
  ],
  ['--http <host:port>', 'http.listen', 'serve transactions and the console over HTTP on this address'],
  [
    '--stop-wait-ms <ms>',
    'stop.waitMs',
    'how long a stopping coordinator waits until the others are a majority without it',
  ],
  ['--log-kind <kind>', 'log.kind', 'where decisions are kept: raft or etcd'],
  ['--log-endpoints <url,…>', 'log.endpoints', 'client ports of etcd, with --log-kind etcd'],
  ['--log-plain-http', 'log.plainHttp', 'allow http:// endpoints of etcd on other machines, in a trusted network'],
  ['--log-prefix <prefix>', 'log.prefix', 'what all keys in etcd begin with'],
  ['--log-level <level>', 'log.level', 'debug, info, warn, error or silent'],
]

export function addConfigFlags(command: Command): Command {
  for (const [flag, , help] of CONFIG_FLAGS) command.option(flag, help)
  return command
}

/** The keys that the given flags set. */
export function overridesOf(given: OptionValues): readonly FlagOverride[] {
  return CONFIG_FLAGS.flatMap(([flag, key]) => {
    const option = new Option(flag)
    const value: unknown = given[option.attributeName()]
    return value === undefined ? [] : [{ flag: `--${option.name()}`, path: key.split('.'), value }]
  })
}
