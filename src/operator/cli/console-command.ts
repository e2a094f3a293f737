import { type Command, InvalidArgumentError, Option } from 'commander'
import { ConcordatError, consoleLogger, scrubbing, systemClock, toError } from '../../base/index.ts'
import { printLine, printStderr } from '../../base/terminal.ts'
import { type AskOptions, CoordinatorUnreachableError } from '../../coordinator/admin-api/index.ts'
import { addTlsOptions, askOptions, type CoordinatorFlags, coordinatorAddresses } from './connection-options.ts'
import { addDecidingOptions, type DecidingFlags } from './deciding-database/options.ts'
import { wholeNumber } from './flag-values.ts'
import { type OperatorFlags, operatorName } from './override-options.ts'
import { runSupervised, stopRequest } from './serve/signals.ts'

/** A coordinator's gateway rejected the caller's credentials. */
export class SignInRefusedError extends ConcordatError {
  readonly code = 'SIGN_IN_REFUSED'
}

const CHECK_URL = "check the URL, and http.listen in the coordinator's configuration"

/** Advice by Node.js error code. The first match applies. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/ALTNAME/, "use a host that the coordinator's certificate names"],
  [/KEY_VALUES_MISMATCH/, '--tls-cert and --tls-key must be a pair'],
  [/SELF_SIGNED|UNABLE_TO_|CERT_SIGNATURE/, "give the fleet's authority with --tls-ca"],
  [/CERT_HAS_EXPIRED/, "renew the coordinator's certificate"],
  [/ECONNRESET|EPROTO/, 'use the port of http.listen, with https:// if the coordinator has tls and http:// if not'],
]

interface ConsoleFlags extends Omit<CoordinatorFlags, 'coordinators'>, DecidingFlags, OperatorFlags {
  readonly coordinators?: readonly string[]
  readonly port?: number
  readonly readOnly?: boolean
}

const DEFAULT_GATEWAY = 'http://127.0.0.1:7480/'
const SERVING = 'When it serves the console:'
/** How long a stopping console waits for its queries. */
const CLOSE_MS_MAX = 2_000

/** `concordat console`: serves the console for databases or a fleet, or prints a link to a coordinator's own. */
export function addConsoleCommand(program: Command): void {
  const command = program
    .command('console')
    .summary('open the console in a browser')
    .description(
      'With the URLs of databases, or with --coordinators: serve the console on 127.0.0.1, and print a sign-in link.\n' +
        "With the URL of a coordinator's HTTP gateway: print a link to its console, which works once, for a minute, with your permissions.",
    )
    .argument(
      '[urls...]',
      `databases, as [NAME=]postgres://…, mysql://… or mongodb://…, and services, as NAME=http://…; or one gateway (default: ${DEFAULT_GATEWAY})`,
    )
    .option('--timeout <ms>', "how long to wait for a gateway's answer", wholeNumber, 3_000)
    .addOption(new Option('--token <text>', 'access token, instead of a certificate').env('CONCORDAT_TOKEN'))
  const serving = [
    // Not from CONCORDAT_COORDINATORS: a shell that has it must still get a link to the default gateway.
    new Option('-c, --coordinators <host:port,…>', 'show the transactions of this fleet').argParser(
      coordinatorAddresses,
    ),
    new Option('--port <n>', 'the port to listen on (default: any free one)').argParser(portNumber),
    new Option('--read-only', 'sign in as a viewer, who sees no payloads and changes nothing'),
    new Option('--by <name>', 'your name, which is stored with each change (default: this user at this machine)'),
  ]
  for (const option of serving) command.addOption(option.helpGroup(SERVING))
  addDecidingOptions(addTlsOptions(command)).action(async (urls: readonly string[], flags: ConsoleFlags) => {
    const isServing = flags.coordinators !== undefined || flags.decideIn !== undefined || urls.some(isDatabaseUrl)
    if (isServing) return await runSupervised(() => serve(urls, flags))
    const misplaced = serving.find((option) => command.getOptionValue(option.attributeName()) !== undefined)
    if (misplaced !== undefined)
      command.error(`error: ${misplaced.long} needs the URL of a database, or --coordinators`)
    const [given = DEFAULT_GATEWAY, ...others] = urls
    if (others.length > 0 || !/^https?:\/\//.test(given) || !URL.canParse(given))
      command.error(
        'error: Expected a URL such as https://10.0.0.1:7480, or the URLs of databases, such as postgres://…',
      )
    const url = new URL(given.endsWith('/') ? given : `${given}/`)
    printLine(new URL(`sign-in#${await askForCode(new URL('v1/sign-in', url), askOptions(flags))}`, url).href)
  })
}

function isDatabaseUrl(text: string): boolean {
  return /^\s*(?:[^=:]+=)?(?!https?:)[\w+]+:\/\//.test(text)
}

async function serve(given: readonly string[], flags: ConsoleFlags): Promise<void> {
  const [{ readNamedUrls, readUrlArguments }, { serveConsole }] = await Promise.all([
    import('../direct-databases/index.ts'),
    import('../gateway/index.ts').then(({ loadConsole }) => loadConsole()),
  ])
  const { coordinators, decideIn, resources = [], tenants = false, table, witness, synchronousFailover = false } = flags
  const urls = readUrlArguments(given, decideIn === undefined ? [] : readNamedUrls(decideIn, resources))
  // The process list would show the passwords in the URLs for as long as the console runs.
  process.title = 'concordat console'
  const stopped = stopRequest()
  const { link, close } = await serveConsole({
    ...{ urls, tenants, table, witness, synchronousFailover },
    fleet: coordinators && { addresses: coordinators, ask: askOptions(flags) },
    port: flags.port ?? 0,
    name: operatorName(flags),
    role: flags.readOnly === true ? 'viewer' : 'operator',
    logger: scrubbing(consoleLogger),
  })
  printStderr('The console runs until you press Ctrl-C. This link signs you in:')
  printLine(link)
  await stopped
  // A query may be waiting for a lock, or for a database that does not answer.
  systemClock.after(CLOSE_MS_MAX, () => process.exit())
  await close()
}

function portNumber(text: string): number {
  const port = wholeNumber(text)
  if (port <= 65_535) return port
  throw new InvalidArgumentError('It must be at most 65535.')
}

/** @throws CoordinatorUnreachableError, SignInRefusedError */
async function askForCode(url: URL, { tls, token, timeoutMs }: AskOptions): Promise<string> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const { sendOnce } = await import('../../protocol/http/index.ts')
  const { status, text } = await sendOnce(url.href, { method: 'POST', headers, ...tls, timeoutMs }).catch((error) => {
    const cause: NodeJS.ErrnoException = toError(error.cause ?? error)
    const advice = ADVICE.find(([sign]) => sign.test(cause.code ?? ''))?.[1] ?? CHECK_URL
    throw new CoordinatorUnreachableError(`can't ask ${url.origin} (${cause.message.trim()}); ${advice}`, { cause })
  })
  const answer = parse(text)
  if (status === 201 && answer.code !== undefined) return answer.code
  throw new SignInRefusedError(answer.message ?? `${url.origin} answered ${status}, and is not a coordinator's gateway`)
}

function parse(body: string): { readonly code?: string; readonly message?: string } {
  try {
    return JSON.parse(body)
  } catch {
    return {}
  }
}
