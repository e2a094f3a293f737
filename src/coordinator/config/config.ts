import { hostname } from 'node:os'
import * as z from 'zod'
import { isParticipantName, PARTICIPANT_NAME_RULE, parseClusterId, parseNodeId, parseNumber } from '../../base/index.ts'
import { tracesSchema } from '../../protocol/http/index.ts'
import { accessSchema, checkAccessConfig } from './access-config.ts'
import { parseBoolean } from './config-values.ts'
import { readDatabaseUrl } from './database-url.ts'
import { checkGateway, gatewaySchema } from './gateway-config.ts'
import { checkLog, lacksData, logSchema, NO_DATA } from './log-config.ts'
import { acrossKeys, address, checkedBy, oneOrMore, type ReportIssue } from './schema-helpers.ts'
import { checkServiceConfig, serviceUrl } from './service-config.ts'

/** The default interval of the leader's heartbeats. */
const HEARTBEAT_MS = 100
const MIB = 1024 * 1024

const milliseconds = z.int('expected whole milliseconds').min(1)
const count = z.int('expected a whole number').min(1)

const nodeId = checkedBy(z.number(), parseNodeId)

const member = z.strictObject({
  id: nodeId,
  address,
})

/** Parses `1=host:port,2=host:port` from a flag or variable. */
function readMembers(given: readonly z.input<typeof member>[] | string): unknown {
  if (typeof given !== 'string') return given
  return given.split(',').map((each) => {
    const [id = '', location = ''] = each.trim().split('=')
    return { id: parseNumber(id), address: location }
  })
}

/** Parses `name=url,name=url`; a URL may contain commas, and its scheme determines the kind. */
function readResources(given: readonly z.input<typeof resource>[] | string): unknown {
  if (typeof given !== 'string') return given
  return given.split(/,(?=\s*[\w.-]+=\w+:)/).map((each) => {
    const [name = '', ...rest] = each.trim().split('=')
    const url = rest.join('=')
    return { name, kind: /^(mysql|mariadb):/.test(url) ? 'mysql' : 'postgres', url }
  })
}

const participantName = z.string().refine(isParticipantName, `expected ${PARTICIPANT_NAME_RULE}`)

const optionalFlag = z
  .preprocess(
    (given: boolean | string | undefined) => (typeof given === 'string' ? (parseBoolean(given) ?? given) : given),
    z.boolean('expected true or false').optional(),
  )
  .optional()

const resource = z.strictObject({
  name: participantName,
  kind: z
    .string()
    .toLowerCase()
    .pipe(z.enum(['postgres', 'postgresql', 'mysql', 'mariadb']))
    .transform((kind): 'postgres' | 'mysql' => (kind.startsWith('postgres') ? 'postgres' : 'mysql')),
  /** Connection URL; take secrets from the environment: `url: ${FLIGHTS_URL}`. */
  url: z.string().transform((text, context): string => {
    const url = readDatabaseUrl(text)
    if (url !== undefined) return url
    const message = 'expected a connection URL such as postgres://user:password@host:5432/database'
    context.addIssue({ code: 'custom', message })
    return z.NEVER
  }),
  /** The table for witness rows; `true` for the default table. */
  witness: z
    .preprocess(
      (given: boolean | string | undefined) => (typeof given === 'string' ? (parseBoolean(given) ?? given) : given),
      z.union([z.boolean(), z.string()]).optional(),
    )
    .optional(),
  /** Whether applications open other databases of its server with `Tenants`. */
  tenants: optionalFlag,
  /** Whether the gateway commits in a MySQL or MariaDB that does not flush each commit. */
  allowUnflushed: optionalFlag,
})

/** A participant's name, or an object with its settings. */
const participant = z.preprocess(
  (given) => (typeof given === 'string' ? { name: given } : given),
  z
    .strictObject({
      name: participantName,
      /** Under mutual TLS: common names of certificates that may connect as this participant. Default: any. */
      certificateNames: oneOrMore(z.array(z.string().min(1)).min(1)).optional(),
      /**
       * One URL for each instance that the coordinators call. Without URLs the service connects to the coordinators.
       */
      url: oneOrMore(z.array(serviceUrl)).default([]),
      /** Signs the coordinators' requests; take it from the environment: `secret: ${PAYMENTS_SECRET}`. */
      secret: z.string().min(16, 'a secret has at least 16 characters').optional(),
      /** A bearer token, instead of a secret. */
      token: z
        .string()
        .regex(/^[\w.~+/=-]{16,}$/, 'a token has at least 16 characters of A-Z a-z 0-9 . _ ~ + / = -')
        .optional(),
      /** PEM file: the certificate authority of the service. */
      ca: z.string().optional(),
      /** Allows http:// URLs on other machines, for a trusted network. */
      plainHttp: z.boolean('expected true or false').default(false),
      timeoutMs: milliseconds.max(60_000).default(5_000),
      concurrency: count.max(1_000).default(32),
    })
    .superRefine(acrossKeys(checkServiceConfig)),
)

const tls = z.strictObject({
  key: z.string(),
  cert: z.string(),
  /** Certificates of other nodes and of clients must be signed by this authority (mutual TLS). */
  ca: z.string().optional(),
})

/** The configuration file of `concordat serve`. Every key is documented in docs/reference/configuration.md. */
export const configSchema = z
  .strictObject({
    cluster: checkedBy(z.string(), parseClusterId),
    node: z.preprocess(ofThisHost, nodeId),
    data: z.string().min(1).default(NO_DATA),
    listen: address.optional(),
    members: z.preprocess(readMembers, z.array(member).min(1, 'list at least this node')),
    join: z.boolean('expected true or false').default(false),
    resources: z.preprocess(readResources, z.array(resource)).default([]),
    /** Services with URLs, and names of services that must be known before their first instance connects. */
    participants: z.array(participant).default([]),
    tls: tls.optional(),

    access: accessSchema.optional(),
    raft: z
      .strictObject({
        heartbeatMs: milliseconds.optional(),
        electionTimeoutMs: milliseconds.default(300),
        // A segment must hold the largest entry that any leader can write.
        segmentBytes: count
          .min(4 * MIB, 'expected at least 4194304 (4 MiB)')
          .max(1024 * MIB, 'expected at most 1073741824 (1 GiB)')
          .optional(),
      })
      // A file that sets only a short election timeout stays valid.
      .transform(({ heartbeatMs, ...rest }) => ({
        heartbeatMs: heartbeatMs ?? Math.min(HEARTBEAT_MS, Math.floor(rest.electionTimeoutMs / 3)),
        ...rest,
      }))
      .prefault({}),
    snapshots: z
      .strictObject({
        bytes: count.default(64 * MIB),
        entries: count.default(250_000),
        tailBytes: count.default(16 * MIB),
        tailEntries: count.default(50_000),
      })
      .prefault({}),
    transactions: z
      .strictObject({
        openMax: count.default(100_000),
        keepMs: milliseconds.default(3_600_000),
        keepCount: count.default(100_000),
      })
      .prefault({}),
    /** Limits of one application; defaults in client-quota.ts. */
    clients: z
      .strictObject({
        openMax: count.optional(),
        branchesMax: count.optional(),
        bytesMax: count.optional(),
      })
      .optional(),
    resolver: z
      .strictObject({
        scanMs: milliseconds.default(5_000),
        graceMs: milliseconds.default(1_000),
      })
      .prefault({}),
    /** Metrics and health probes over plain HTTP; see docs/reference/metrics.md. */
    metrics: z.strictObject({ listen: address }).optional(),
    traces: tracesSchema.optional(),
    /** Transactions and the console over HTTP; see docs/reference/http.md. */
    http: gatewaySchema.optional(),
    /** How long a stopping coordinator waits for the others to form a majority without it; 0 disables the wait. */
    stop: z
      .strictObject({ waitMs: z.int('expected whole milliseconds').min(0).max(3_600_000).default(30_000) })
      .prefault({}),
    log: logSchema,
  })
  .refine((config) => !lacksData(config), {
    path: ['data'],
    message: 'Invalid input: expected string, received undefined',
    // Runs even if other keys are invalid, so that all problems are reported at once.
    when: ({ value }) => typeof value === 'object',
  })
  .superRefine(
    acrossKeys((config, report) => {
      const ids = config.members.map(({ id }) => id)
      if (!ids.includes(config.node) && !config.join)
        report('members', `node ${config.node} is missing; add this node to the members, or correct node`)
      if (!ids.includes(config.node) && config.join && config.listen === undefined)
        report('listen', 'is missing; a node that joins and is not in members needs the address to listen on')
      if (config.join && ids.every((id) => id === config.node))
        report('members', 'a node that joins needs the address of an existing member')
      unique(config.members, 'members', 'id', report)
      unique(config.resources, 'resources', 'name', report)
      unique(config.participants, 'participants', 'name', report)
      for (const [index, { name, certificateNames }] of config.participants.entries()) {
        const key = `participants.${index}`
        if (config.resources.some((each) => each.name === name))
          report(`${key}.name`, `${name} is already the name of a database in resources`)
        if (certificateNames !== undefined && config.tls?.ca === undefined)
          report(
            `${key}.certificateNames`,
            'needs mutual TLS; set tls.ca, so that every client must present a certificate',
          )
      }
      checkAccessConfig(config, report)
      checkGateway(config, report)
      checkLog(config, report)
      if (config.raft.heartbeatMs * 3 > config.raft.electionTimeoutMs)
        report(
          'raft.electionTimeoutMs',
          'must be at least three times raft.heartbeatMs, or a single lost packet starts an election',
        )
    }),
  )

/** Selects this machine's node id from a map that all machines share: `{ host: id, … }`. */
function ofThisHost(given: number | Readonly<Record<string, number>>, context: z.RefinementCtx): unknown {
  if (typeof given !== 'object' || given === null) return given
  const host = hostname()
  if (Object.hasOwn(given, host)) return parseNumber(String(given[host]))
  const hosts = Object.keys(given).join(', ')
  const message = `has numbers for ${hosts}, and this machine is called ${host}; add it with a number that was never used`
  context.addIssue({ code: 'custom', message })
  return z.NEVER
}

function unique<Item>(items: readonly Item[], list: string, key: keyof Item & string, report: ReportIssue): void {
  const values = items.map((item) => item[key])
  for (const [index, value] of values.entries())
    if (values.indexOf(value) !== index) report(`${list}.${index}.${key}`, `${String(value)} is listed twice`)
}

/** A valid configuration with its defaults. */
export type ServerConfig = z.output<typeof configSchema>

/** The configuration as files and flags contain it. */
export type ServerConfigInput = z.input<typeof configSchema>
