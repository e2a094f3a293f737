import { type Command, InvalidArgumentError, Option } from 'commander'
import { ConcordatError, toError } from '../../base/index.ts'
import { printLine } from '../../base/terminal.ts'
import { type AskOptions, CoordinatorUnreachableError } from '../../coordinator/admin-api/index.ts'
import { addTlsOptions, askOptions, type CoordinatorFlags } from './connection-options.ts'
import { wholeNumber } from './flag-values.ts'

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

/** `concordat console`: a link that signs a browser in with the permissions of this command's certificate or token. */
export function addConsoleCommand(program: Command): void {
  const command = program
    .command('console')
    .description('print a link to the console for a browser; it works once, for a minute, with your permissions')
    .argument('[url]', "a coordinator's HTTP gateway", gatewayUrl, new URL('http://127.0.0.1:7480/'))
    .option('--timeout <ms>', 'how long to wait for the answer', wholeNumber, 3_000)
    .addOption(new Option('--token <text>', 'access token, instead of a certificate').env('CONCORDAT_TOKEN'))
  addTlsOptions(command).action(async (url: URL, flags: Omit<CoordinatorFlags, 'coordinators'>) => {
    const code = await askForCode(new URL('v1/sign-in', url), askOptions(flags))
    printLine(new URL(`sign-in#${code}`, url).href)
  })
}

/** @throws CoordinatorUnreachableError, SignInRefusedError */
async function askForCode(url: URL, { tls, token, timeoutMs }: AskOptions): Promise<string> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const { sendOnce } = await import('../../coordinator/participants/index.ts')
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

function gatewayUrl(given: string): URL {
  if (/^https?:\/\//.test(given) && URL.canParse(given)) return new URL(given.endsWith('/') ? given : `${given}/`)
  throw new InvalidArgumentError('Expected a URL such as https://10.0.0.1:7480')
}
