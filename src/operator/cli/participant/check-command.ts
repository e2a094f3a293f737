import { type Command, Option } from 'commander'
import { type ClusterId, parseClusterId } from '../../../base/index.ts'
import { cyan, dim, green, printLine, red, yellow } from '../../../base/terminal.ts'
import type { CheckResult } from '../../service-check/index.ts'
import { ExitCode } from '../exit-code.ts'
import { flagValue, readPem, wholeNumber } from '../flag-values.ts'
import { printJson } from '../output.ts'

interface CheckFlags {
  readonly cluster: ClusterId
  readonly name: string
  readonly secret?: string
  readonly token?: string
  readonly ca?: string
  readonly call?: string
  readonly data: string
  readonly state?: string
  readonly restart?: string
  readonly timeout: number
  readonly json?: boolean
}

/** `concordat participant check URL`: tests a service, in any language, against the HTTP protocol. */
export function addServiceCheckCommand(participant: Command): void {
  participant
    .command('check')
    .description('test a service over HTTP as coordinators would call it, and report its mistakes')
    .argument('<url>', "the service's URL as in the coordinators' configuration, without /v1")
    .requiredOption('--cluster <id>', 'name of the fleet', flagValue(parseClusterId))
    .requiredOption('--name <name>', 'name of the service')
    .addOption(
      new Option('--secret <text>', 'secret that signs the requests')
        .env('CONCORDAT_SERVICE_SECRET')
        .conflicts('token'),
    )
    .addOption(new Option('--token <text>', 'bearer token, instead of a secret').env('CONCORDAT_SERVICE_TOKEN'))
    .option('--ca <file>', "certificate authority of the service's certificate (PEM)", readPem)
    .option('--call <url>', 'URL that applications call (POST); one call stays committed')
    .option('--data <json>', 'body of that call', '{}')
    .option('--state <url>', 'URL that shows what users see, such as balances (GET)')
    .option('--restart <command>', 'shell command that kills the service with SIGKILL and restarts it')
    .option('--timeout <ms>', 'how long to wait for each answer', wholeNumber, 5_000)
    .option('--json', 'print one line of JSON')
    .action(check)
}

async function check(url: string, flags: CheckFlags): Promise<void> {
  const { cluster: clusterId, name, ca, call, data: body, state: stateUrl, restart, timeout: timeoutMs } = flags
  const [{ checkService }, { serviceCredentialsOf }] = await Promise.all([
    import('../../service-check/index.ts'),
    import('../../../protocol/http/index.ts'),
  ])
  const verdicts = await checkService({
    url,
    name,
    clusterId,
    credentials: serviceCredentialsOf(flags),
    ca,
    timeoutMs,
    call: call === undefined ? undefined : { url: call, body },
    stateUrl,
    restart,
  })
  const ok = verdicts.every(({ level }) => level !== 'wrong')
  if (flags.json) printJson({ ok, verdicts })
  else print(verdicts, flags)
  if (!ok) process.exitCode = ExitCode.failed
}

function print(verdicts: readonly CheckResult[], { call, state, restart }: CheckFlags): void {
  const marks = { ok: dim('ok    '), doubtful: yellow('DOUBT '), wrong: red('WRONG ') }
  for (const { rule, level, found, advice } of verdicts) {
    printLine(marks[level], ` ${rule}`)
    if (level === 'ok') continue
    printLine(`       ${found}`)
    printLine(cyan(`       → ${advice}`))
  }
  const wrong = verdicts.filter(({ level }) => level === 'wrong').length
  printLine('')
  if (wrong > 0)
    printLine(
      red(
        `${wrong} ${wrong === 1 ? 'rule' : 'rules'} broken. The checks that build on a broken rule were skipped: fix the service, then run this again.`,
      ),
    )
  else printLine(green(`No rule is broken (${verdicts.length} checked).`))
  if (call === undefined) printLine('Not checked: branches that did work. Give --call and --data.')
  else if (state === undefined) printLine('Not checked: whether users see the right data. Give --state.')
  if (call !== undefined && restart === undefined) printLine('Not checked: crashes. Give --restart.')
}
