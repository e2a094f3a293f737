import { readFileSync } from 'node:fs'
import * as z from 'zod'
import {
  isLoopback,
  isParticipantName,
  MalformedIdError,
  PARTICIPANT_NAME_RULE,
  parseAddress,
  parseClusterId,
} from '../../base/index.ts'
import { tracesSchema } from '../../protocol/http/index.ts'
import { type KeyValueParticipantOptions, KV_DEFAULTS } from './options.ts'

const address = z
  .string()
  .refine((text) => parseAddress(text) !== undefined, 'expected host:port, for example 10.0.0.1:7400')

const cluster = z.string().superRefine((text, context) => {
  try {
    parseClusterId(text)
  } catch (error) {
    if (!(error instanceof MalformedIdError)) throw error
    context.addIssue({ code: 'custom', message: error.message })
  }
})

const milliseconds = z.int('expected whole milliseconds').min(1)
const count = z.int('expected a whole number').min(1)

/** The configuration file of `concordat participant kv`. Every key has its line in docs/reference/configuration.md. */
export const kvConfigSchema = z
  .strictObject({
    cluster,
    name: z.string().refine(isParticipantName, `expected ${PARTICIPANT_NAME_RULE}`),
    data: z.string().min(1),
    listen: address,
    coordinators: z.preprocess(
      (given: readonly string[] | string) =>
        typeof given === 'string' ? given.split(',').map((each) => each.trim()) : given,
      z.array(address).min(1, 'list at least one coordinator'),
    ),
    tls: z.strictObject({ key: z.string(), cert: z.string(), ca: z.string().optional() }).optional(),
    token: z.string().min(1).optional(),
    rules: z.array(z.strictObject({ kind: z.enum(['notBelowZero', 'unique']), prefix: z.string() })).default([]),
    limits: z
      .strictObject({
        lockTimeoutMs: milliseconds.default(KV_DEFAULTS.lockTimeoutMs),
        branchBytesMax: count.max(8 * 1024 * 1024, 'at most 8 MiB').default(KV_DEFAULTS.branchBytesMax),
        openBytesMax: count.default(KV_DEFAULTS.openBytesMax),
        checkpointBytes: count.default(KV_DEFAULTS.checkpointBytes),
        branchesMax: count.default(KV_DEFAULTS.branchesMax),
        callsMax: count.default(KV_DEFAULTS.callsMax),
        callBytesMax: count.default(KV_DEFAULTS.callBytesMax),
      })
      .prefault({}),
    keepMs: milliseconds.default(KV_DEFAULTS.keepMs),
    traces: tracesSchema.optional(),
    log: z.strictObject({ level: z.enum(['debug', 'info', 'warn', 'error', 'silent']).default('info') }).prefault({}),
  })
  .superRefine(({ listen, tls }, context) => {
    const host = parseAddress(listen)?.host
    if (tls?.ca !== undefined || host === undefined || isLoopback(host)) return
    const message =
      'without mutual TLS a participant listens on loopback only; set tls.key, tls.cert and tls.ca, or listen on 127.0.0.1'
    context.addIssue({ code: 'custom', path: ['listen'], message })
  })

/** A valid configuration with its defaults. */
export type KvConfig = z.output<typeof kvConfigSchema>

/**
 * Converts a configuration to options.
 * @param read returns a PEM file's text, or its path to reload it when it changes
 */
export function optionsOf(
  config: KvConfig,
  read: (key: string, file: string) => string = (_, file) => readFileSync(file, 'utf8'),
): KeyValueParticipantOptions {
  const { log: _log, traces: _traces, tls, token, ...others } = config
  const rest = { ...others, ...(token !== undefined && { token }) }
  if (tls === undefined) return rest
  const { key, cert, ca } = tls
  const pem = { key: read('key', key), cert: read('cert', cert), ...(ca !== undefined && { ca: read('ca', ca) }) }
  return { ...rest, tls: pem }
}
