import type { Command } from 'commander'
import { pino } from 'pino'
import { LOG_HOOKS } from '../../../base/index.ts'
import { bold, printLine, red } from '../../../base/terminal.ts'
import type { KvStatus } from '../../../databases/kv/index.ts'
import { parseEndpoint } from '../../../protocol/wire/index.ts'
import { addTlsOptions, askOptions, type CoordinatorFlags } from '../connection-options.ts'
import { oneAddress, wholeNumber } from '../flag-values.ts'
import { describeBytes, describeMs, printTable, report } from '../output.ts'
import { armFromEnvironment } from '../serve/armed-failpoint.ts'
import { ReloadSignal, runSupervised, stopRequest, untilStopped } from '../serve/signals.ts'
import { addServiceCheckCommand } from './check-command.ts'

interface RunFlags {
  readonly config: string
  readonly logLevel?: string
}

interface StatusFlags extends Omit<CoordinatorFlags, 'coordinators'> {
  readonly address: string
}

/** `concordat participant …`: runs and inspects key-value stores, and tests services. */
export function addParticipantCommand(program: Command): void {
  const participant = program.command('participant').description('run or inspect a key-value store, or test a service')
  participant
    .command('kv')
    .description('run one key-value store')
    .requiredOption('--config <file>', 'YAML configuration')
    .option('--log-level <level>', 'debug, info, warn, error or silent')
    .action((flags: RunFlags) => runSupervised(() => run(flags)))
  const status = participant
    .command('status')
    .description('show open and in-doubt branches of a key-value store, and which transactions wait for them')
    .option('-a, --address <host:port>', 'address of the store', oneAddress, '127.0.0.1:7500')
    .option('--timeout <ms>', 'how long to wait for the answer', wholeNumber, 3_000)
    .option('--json', 'print one line of JSON')
  addTlsOptions(status).action(showStatus)
  addServiceCheckCommand(participant)
}

/** Runs until SIGTERM or SIGINT, which end it with exit code 0, or until its log or data fail. */
async function run({ config: file, logLevel }: RunFlags): Promise<void> {
  const reloads = new ReloadSignal()
  const levels = logLevel === undefined ? [] : [{ path: ['log', 'level'], value: logLevel, flag: '--log-level' }]
  const [{ keyValueParticipant, kvConfigSchema, optionsOf }, { checkTlsFile }, { loadConfigAs }] = await Promise.all([
    import('../../../participant/index.ts'),
    import('../../../coordinator/access/index.ts'),
    import('../../../coordinator/config/index.ts'),
  ])
  const config = loadConfigAs(kvConfigSchema, file, levels)
  const logger = pino({
    level: config.log.level,
    hooks: LOG_HOOKS,
    base: { cluster: config.cluster, participant: config.name },
  })
  reloads.ignore(
    logger,
    'a key-value store reads its configuration only at the start, and its TLS files when they change',
  )
  armFromEnvironment(process.env, (message) => logger.warn(message))
  // Listen for signals before the start: a request to stop that arrives during it must not be lost.
  const stopped = stopRequest()
  const spans =
    config.traces && (await (await import('../../metrics/index.ts')).exportSteps(config.traces, config, logger))
  const participant = await keyValueParticipant({ ...optionsOf(config, checkTlsFile), logger })
  const why = await untilStopped(stopped, participant.failed, 'participant', logger)
  logger.info({ why }, 'stopping: new branches are refused')
  await participant.close()
  await spans?.close()
  logger.info('stopped')
}

async function showStatus(flags: StatusFlags): Promise<void> {
  const { askKvStatus } = await import('../../../databases/kv/index.ts')
  report(flags, await askKvStatus(parseEndpoint(flags.address), askOptions(flags)), print)
}

function print(status: KvStatus): void {
  const { name, cluster, uptimeMs, connections, open, transactions, log, residentBytes, inDoubt, inDoubtCount } = status
  printLine(bold(`${name}, a key-value store of ${cluster}, up for ${describeMs(uptimeMs)}`))
  printLine(
    `  open: ${open} branches on ${connections} connections; ${transactions} transactions hold or wait for locks`,
  )
  printLine(
    `  log: ${describeBytes(log.bytesOnDisk)} on disk`,
    log.spaceLow ? red(', DISK FULL: new branches are refused') : '',
    `; memory: ${describeBytes(residentBytes)}`,
  )
  if (inDoubtCount === 0) {
    printLine('  in doubt: none')
    return
  }
  printLine('')
  printTable(
    ['IN DOUBT', 'BRANCH', 'AGE', 'KEYS', 'LOCKS', 'BLOCKS'],
    inDoubt.map(({ txid, branch, ageMs, keys, locks, blocks, blocksCount }) => [
      txid,
      String(branch),
      describeMs(ageMs),
      String(keys),
      String(locks),
      blocksCount === 0
        ? '-'
        : [...blocks, ...(blocksCount > blocks.length ? [`… ${blocksCount} in all`] : [])].join(' '),
    ]),
  )
  if (inDoubt.length < inDoubtCount) printLine(`… and ${inDoubtCount - inDoubt.length} more, prepared later`)
  printLine('To see the decision: concordat outcome TXID')
}
