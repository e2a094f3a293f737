import * as z from 'zod'

/** RFC 9110 §5.1 and §5.5. Messages never repeat a value, because it may be a secret. */
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/
const HEADER_VALUE = /^[\t -~]*$/
/** The exporter sets these. */
const OWN_HEADERS = /^(content-(type|length|encoding)|transfer-encoding)$/i

const headerName = z
  .string()
  .regex(HEADER_NAME, 'expected the name of an HTTP header')
  .refine((name) => !OWN_HEADERS.test(name), 'this header is set by the exporter; leave it out')

/**
 * The key `traces` of coordinators and key-value stores: an OpenTelemetry collector that takes OTLP over HTTP, as JSON.
 */
export const tracesSchema = z
  .strictObject({
    url: z.url({ protocol: /^https?$/, error: 'expected a URL such as http://127.0.0.1:4318/v1/traces' }),
    headers: z
      .record(z.string(), z.string().regex(HEADER_VALUE, 'expected printable ASCII characters on one line'))
      .optional(),
  })
  .superRefine(({ url, headers = {} }, context) => {
    const hasUser = URL.canParse(url) && new URL(url).username + new URL(url).password !== ''
    for (const name of Object.keys(headers)) {
      const message =
        hasUser && name.toLowerCase() === 'authorization'
          ? 'traces.url has a user or password too; keep only one of the two'
          : headerName.safeParse(name).error?.issues[0]?.message
      if (message !== undefined) context.addIssue({ code: 'custom', path: ['headers', name], message })
    }
  })
