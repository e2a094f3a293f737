import * as z from 'zod'
import { isLoopback, MalformedIdError } from '../../base/index.ts'

/**
 * `host:port`, with IPv6 hosts in brackets. An invalid address aborts the validation, because later checks parse it.
 */
export const address = z
  .string()
  .regex(/^(\[[0-9A-Fa-f:]+\]|[^:\s]+):\d{1,5}$/, {
    error: 'expected host:port, for example 10.0.0.1:7400',
    abort: true,
  })
  .refine((text) => Number(text.split(':').at(-1)) <= 65_535, { error: 'a port is at most 65535', abort: true })

/** Whether a URL leads to another machine. */
export function isRemote({ hostname }: URL): boolean {
  return !isLoopback(hostname.replace(/^\[|\]$/g, ''))
}

/** A list of strings; a single one needs no brackets. */
export function oneOrMore<List extends z.ZodType>(list: List) {
  return z.preprocess((given: readonly string[] | string) => (typeof given === 'string' ? [given] : given), list)
}

/** Reports a problem at a key, such as `participants.0.name`, relative to the value that is being validated. */
export type ReportIssue = (key: string, message: string) => void

/** Adapts a check that spans several keys to `superRefine`. */
export function acrossKeys<T>(check: (value: T, report: ReportIssue) => void) {
  return (value: T, context: z.RefinementCtx): void =>
    check(value, (key, message) => {
      const path = key.split('.').map((part) => (/^\d+$/.test(part) ? Number(part) : part))
      context.addIssue({ code: 'custom', path, message })
    })
}

/** Runs an id parser and reports its error at the key. */
export function checkedBy<In, Out>(schema: z.ZodType<In>, parse: (value: In) => Out) {
  return schema.transform((value, context): Out => {
    try {
      return parse(value)
    } catch (error) {
      if (!(error instanceof MalformedIdError)) throw error
      context.addIssue({ code: 'custom', message: error.message })
      return z.NEVER
    }
  })
}
