import * as z from 'zod'
import { isRemote, type ReportIssue } from './schema-helpers.ts'

/** The value of `data` if no data directory is configured. */
export const NO_DATA = ''

const URL_RULE = 'expected the URL of a client port, for example https://10.0.0.1:2379'

const endpoint = z.string().refine((text) => /^https?:\/\/[^/\s]+\/?$/.test(text) && URL.canParse(text), URL_RULE)

/** Splits `url,url` from a flag or variable. */
function readEndpoints(given: readonly string[] | string): unknown {
  return typeof given === 'string' ? given.split(',').map((each) => each.trim()) : given
}

/** The `log` section: the backend of the decision log, and the logger's level. */
export const logSchema = z
  .strictObject({
    level: z.enum(['debug', 'info', 'warn', 'error', 'silent']).default('info'),
    /** `raft`, the default: the coordinators replicate the decisions themselves. `etcd`: they keep them in etcd. */
    kind: z.enum(['raft', 'etcd']).optional(),
    endpoints: z.preprocess(readEndpoints, z.array(endpoint).min(1)).optional(),
    prefix: z
      .string()
      .regex(/^[\x21-\x7e]+\/$/, 'expected printable characters without spaces, and a slash at the end')
      .optional(),
    tls: z
      .strictObject({ ca: z.string().optional(), cert: z.string().optional(), key: z.string().optional() })
      .optional(),
    /** Allows http:// endpoints on other machines, for a trusted network. */
    plainHttp: z.boolean('expected true or false').optional(),
    leaseSeconds: z.int('expected whole seconds').min(1).max(60).optional(),
    compact: z.boolean('expected true or false').optional(),
  })
  .prefault({})

type LogConfig = z.output<typeof logSchema>

interface Configured {
  readonly log: LogConfig
  readonly join: boolean
}

/** Checks the keys that depend on the kind of the log. */
export function checkLog({ log, join }: Configured, report: ReportIssue): void {
  const { level, kind, ...etcd } = log
  if (kind !== 'etcd') {
    for (const [key, value] of Object.entries(etcd))
      if (value !== undefined) report(`log.${key}`, 'belongs to a log in etcd; set log.kind to etcd, or remove it')
    return
  }
  if (log.endpoints === undefined) report('log.endpoints', `is missing; ${URL_RULE}`)
  const plain =
    log.endpoints?.flatMap((url) => URL.parse(url) ?? []).filter(({ protocol }) => protocol === 'http:') ?? []
  if (log.tls !== undefined && plain.length > 0) report('log.tls', 'needs https:// in all of log.endpoints')
  const exposed = plain.find(isRemote)
  if (exposed !== undefined && log.plainHttp !== true)
    report(
      'log.endpoints',
      `without TLS etcd must be on loopback, but its host is ${exposed.host}; use https, or set log.plainHttp if you trust the network`,
    )
  if ((log.tls?.cert === undefined) !== (log.tls?.key === undefined)) {
    report('log.tls', 'has only one of cert and key; they belong together')
  }
  if (join) report('join', 'has no meaning with a log in etcd: a new coordinator just starts; remove it')
}

/** Only Concordat's own log needs a directory. `config` may be incomplete. */
export function lacksData(config: unknown): boolean {
  const { data, log } = config as Partial<Configured & { readonly data: string }>
  return data === NO_DATA && log?.kind !== 'etcd'
}
