import { type Address, InvalidOptionsError, type Logger, option, parseAddress, silentLogger } from '../base/index.ts'
import { GLOBALLY_SERIALIZABLE, ISOLATION_LEVELS } from '../databases/sql/index.ts'
import type { TlsOptions } from '../protocol/wire/index.ts'
import { checkSecrets } from './calls/service.ts'
import type { CoordinatorConnectionsOptions } from './connection/coordinator-connections.ts'
import { DEFAULTS } from './defaults.ts'
import { type CallKey, checkKeyOptions, type KeyOptions } from './keys/options.ts'
import type { Tracer } from './tracing.ts'
import type { TransactionOptions } from './transaction.ts'

/** Options of a `Concordat` for all its transactions. Times are in milliseconds. */
export interface CommonOptions {
  /** Has no effect, because unsafe calls are always refused. */
  readonly strict?: true
  /**
   * Whether an unhandled rejection in a callback fails its transaction or saga, instead of the process. This wraps `process.emit`, so
   * false applies to the whole process. Default true.
   */
  readonly interceptRejections?: boolean
  /** The default of a transaction's `timeoutMs`, 1 to 86,400,000. Default 30,000. */
  readonly timeoutMs?: number
  /** The default of a transaction's `isolation`. Default: each database's own level. */
  readonly isolation?: TransactionOptions['isolation']
  /**
   * The shortest time to wait for a decision, even if the transaction's own time is nearly over. A coordinator's crash and the election
   * after it should fit in. If no answer comes, the call throws OutcomeUnknownError. Default 5,000.
   */
  readonly decisionTimeoutMs?: number
  /** How long `close()` waits for running transactions before it aborts them, and again for unfinished branches. Default 10,000. */
  readonly closeTimeoutMs?: number
  /**
   * Whether to detect deadlocks over several databases. The youngest transaction in each aborts (reason `deadlock`). Every process in
   * the cycle must take part. This costs nothing while no transaction waits. Default true.
   */
  readonly deadlockDetection?: boolean
  /** Gets the events that no call reports, for example a branch that could not be ended at once. Default: none. */
  readonly logger?: Logger
  /** An OpenTelemetry tracer. Each transaction becomes a span, with its PREPAREs, its decision and your drivers' spans inside. Default: none. */
  readonly tracer?: Tracer
  /** Where and for how long idempotency keys are kept. With a deciding database, keys work without it. */
  readonly keys?: KeyOptions
  /** Signs the calls to services that join, which have the same `secret`. At least 16 characters. Of a list, the first one signs. */
  readonly secret?: string | readonly string[] | undefined
}

/** Options of a `Concordat` that uses a fleet of coordinators. */
export interface ConcordatOptions extends CommonOptions {
  /** `host:port` of some or all coordinators, as an array or separated by commas. If the leader is another one, they send its address. */
  readonly coordinators: string | readonly string[]
  /** Uses TLS; with `key` and `cert`, mutual TLS. Files are read again when they change. */
  readonly tls?: TlsOptions
  /** A secret that proves this application's role if it has no certificate. Only over TLS, or within one machine. */
  readonly token?: string
  /** This application's name, for the coordinators' logs. At most 100 characters. Default `client`. */
  readonly name?: string
  /**
   * The fleet's cluster id. If you set it, the client refuses coordinators of another cluster, and transactions over a single database work
   * without any coordinator. Otherwise the first transaction needs a coordinator that sends the id.
   */
  readonly cluster?: string
}

/** Options of `Concordat.outcome`. */
export interface OutcomeOptions {
  /** How long to wait for one answer. Default 10,000. */
  readonly timeoutMs?: number
  /** How long to ask again while the outcome is `unknown` or no answer comes. Then the result is `unknown`. Default 0: ask once. */
  readonly waitMs?: number
  /**
   * When the question aborts a transaction that has no decision, and answers `aborted`.
   *
   * - `ifPrepared`, the default: if this `Concordat` requested its commit. Without a fleet, also if it has a prepared branch.
   * - `never`: the question has no effect on the transaction.
   * - `always`: only for a transaction that writes to several databases. One in a single database commits without a decision.
   */
  readonly presumeAbort?: 'ifPrepared' | 'never' | 'always'
}

export type CheckedOutcomeOptions = Required<OutcomeOptions>

const NAME_LENGTH_MAX = 100
const ATTEMPTS_MAX = 100
const ADDRESS_FORM = '"host:port" with a port from 1 to 65535, for example "10.0.0.1:7400"'

const timeout = option.milliseconds(DEFAULTS.timeoutMsMin, DEFAULTS.timeoutMsMax)
const address = option.parsed(ADDRESS_FORM, parseAddress)
const level = option.oneOf(ISOLATION_LEVELS)
const commonLevel = option.oneOf([...ISOLATION_LEVELS, GLOBALLY_SERIALIZABLE] as const)

/** @throws InvalidOptionsError */
export const checkOutcome = option.object({
  timeoutMs: option.withDefault(timeout, DEFAULTS.outcomeTimeoutMs),
  waitMs: option.withDefault(option.milliseconds(0, DEFAULTS.timeoutMsMax), 0),
  presumeAbort: option.withDefault(
    option.rule<CheckedOutcomeOptions['presumeAbort']>('"ifPrepared", "never" or "always"', (value) =>
      ['ifPrepared', 'never', 'always'].includes(value as string),
    ),
    'ifPrepared',
  ),
} satisfies option.ChecksOf<OutcomeOptions>)

export const COMMON_OPTIONS = {
  strict: option.strict,
  interceptRejections: option.withDefault(option.flag, true),
  timeoutMs: option.withDefault(timeout, DEFAULTS.timeoutMs),
  isolation: option.optional(checkIsolation),
  decisionTimeoutMs: option.withDefault(timeout, DEFAULTS.decisionTimeoutMs),
  closeTimeoutMs: option.withDefault(timeout, DEFAULTS.closeTimeoutMs),
  deadlockDetection: option.withDefault(option.flag, true),
  logger: option.logger(silentLogger),
  tracer: option.optional(
    option.methods<Tracer>('an OpenTelemetry tracer, for example trace.getTracer("shop")', ['startActiveSpan']),
  ),
  keys: option.optional(checkKeyOptions),
  secret: option.optional(checkSecrets),
} satisfies option.ChecksOf<CommonOptions>

export const checkClusterId = option.optional(
  option.clusterId('1 to 12 letters, digits or hyphens, for example "trips"'),
)

const fleetOptions = option.object({
  ...COMMON_OPTIONS,
  coordinators: checkAddresses,
  tls: option.optional(
    option.rule<TlsOptions>('an object with ca, cert, key …', (tls) => typeof tls === 'object' && tls !== null),
  ),
  token: option.optional(
    option.rule<string>(
      'a string',
      (token) => typeof token === 'string' && token !== '',
      (token) => typeof token,
    ),
  ),
  name: option.withDefault(
    option.text(
      `a string of 1 to ${NAME_LENGTH_MAX} characters`,
      ({ length }) => length > 0 && length <= NAME_LENGTH_MAX,
    ),
    'client',
  ),
  cluster: checkClusterId,
} satisfies option.ChecksOf<ConcordatOptions>)

const TRANSACTION_OPTIONS = {
  timeoutMs: option.optional(timeout),
  signal: option.optional(option.methods<AbortSignal>('an AbortSignal', ['addEventListener'])),
  attempts: option.withDefault(option.whole(1, ATTEMPTS_MAX), 1),
  isolation: option.optional(checkIsolation),
} satisfies option.ChecksOf<Omit<TransactionOptions, keyof CallKey>>
/** See `checkCallKey`. */
const checkedLater = (): undefined => undefined
const transactionOptions = option.object({
  ...TRANSACTION_OPTIONS,
  key: checkedLater,
  scope: checkedLater,
  fingerprint: checkedLater,
  keyHome: checkedLater,
})

/** Checked options with every default filled in. */
export type Settings = option.Checked<typeof COMMON_OPTIONS>

/** Checked addresses and identity of a fleet. */
type FleetSettings = Pick<CoordinatorConnectionsOptions, 'addresses' | 'tls' | 'token' | 'name' | 'clusterId'>

/** The options of one transaction, with defaults. */
export type CheckedTransactionOptions = option.Checked<typeof TRANSACTION_OPTIONS> & { readonly timeoutMs: number }

/** @throws InvalidOptionsError that names the key and what was expected */
export const checkCommon: (options: CommonOptions) => Settings = option.object(COMMON_OPTIONS)

/** @throws InvalidOptionsError that names the key and what was expected */
export function checkFleet(options: ConcordatOptions): { readonly settings: Settings; readonly fleet: FleetSettings } {
  const { coordinators: addresses, tls, token, name, cluster: clusterId, ...settings } = fleetOptions(options)
  return { settings, fleet: { addresses, tls, token, name, clusterId } }
}

/** @throws InvalidOptionsError */
export function checkTransaction(options: TransactionOptions, settings: Settings): CheckedTransactionOptions {
  const checked = transactionOptions(options)
  return {
    ...checked,
    timeoutMs: checked.timeoutMs ?? settings.timeoutMs,
    isolation: checked.isolation ?? settings.isolation,
  }
}

/** One level for all databases, or one for each by its name. */
function checkIsolation(isolation: unknown, key: string): TransactionOptions['isolation'] {
  if (typeof isolation !== 'object' || isolation === null || Array.isArray(isolation))
    return commonLevel(isolation, key)
  for (const [resource, each] of Object.entries(isolation)) level(each, `${key}.${resource}`)
  return isolation as TransactionOptions['isolation']
}

function checkAddresses(coordinators: unknown, key: string): readonly Address[] {
  // Environment variables and generated lists may end with a line break or a comma.
  const list = [coordinators]
    .flat()
    .flatMap((each: unknown) => (typeof each === 'string' ? each.split(',').map((text) => text.trim()) : [each]))
    .filter((each) => each !== '' && each !== undefined)
  if (list.length === 0)
    throw new InvalidOptionsError(
      key,
      `one or more addresses, ${ADDRESS_FORM}, unless decideIn names a database`,
      coordinators,
    )
  return list.map((text, index) => address(text, `${key}[${index}]`))
}
