import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import tls from 'node:tls'
import { decodeText, toError } from '../../base/index.ts'
import { TlsFailedError } from './errors.ts'
import type { TlsOptions } from './network.ts'
import type { TransportLogger } from './refusal-log.ts'

const KEYS = ['key', 'cert', 'ca'] as const
type Pem = Readonly<Partial<Record<(typeof KEYS)[number], string>>>

/** One per options object, so that the listener and all dials of a process use the same certificate. */
const known = new WeakMap<TlsOptions, TlsMaterial>()

/**
 * The key, certificate and authority of TLS options. Files are read again when they have changed. If the new content is
 * unusable, for example because only half of a pair is written yet, the old one remains in use.
 */
export class TlsMaterial {
  readonly #options: TlsOptions
  readonly #files: readonly string[]
  /** Identifies the versions of the files. A link with a new target has another inode. */
  #stamp: string
  #current: tls.SecureContextOptions
  #context: tls.SecureContext

  /** @throws TlsFailedError when a string or file can't be used, or key and certificate are not a pair */
  static of(options: TlsOptions): TlsMaterial {
    return known.getOrInsertComputed(options, () => new TlsMaterial(options))
  }

  private constructor(options: TlsOptions) {
    this.#options = options
    this.#files = KEYS.flatMap((key) => (isFile(options[key]) ? String(options[key]) : []))
    this.#stamp = this.#currentStamp()
    this.#current = read(options)
    this.#context = tls.createSecureContext(this.#current)
  }

  /** For a listener. The same object until something changed. */
  get current(): tls.SecureContextOptions {
    this.#refresh()
    return this.#current
  }

  /** For a dial. */
  get context(): tls.SecureContext {
    this.#refresh()
    return this.#context
  }

  #refresh(): void {
    const stamp = this.#currentStamp()
    if (stamp === this.#stamp) return
    this.#stamp = stamp
    const { onReload } = this.#options
    try {
      const current = read(this.#options)
      this.#context = tls.createSecureContext(current)
      this.#current = current
      onReload?.(undefined)
    } catch (error) {
      onReload?.(toError(error))
    }
  }

  #currentStamp(): string {
    return this.#files.map(stampOf).join(' ')
  }
}

/** Never throws: `read` reports what is wrong with a file. */
function stampOf(file: string): string {
  try {
    const { dev, ino, size, mtimeNs } = statSync(file, { bigint: true })
    return `${dev}:${ino}:${size}:${mtimeNs}`
  } catch {
    return '-'
  }
}

/** `options`, so that reloads are logged. */
export function logReloads(options: TlsOptions, logger: TransportLogger): TlsOptions {
  return {
    ...options,
    onReload: (error) => {
      options.onReload?.(error)
      if (error === undefined) logger.info({}, 'the TLS files have changed; new connections use them')
      else
        logger.warn(
          { err: error },
          `the TLS files have changed but are unusable, so the old ones remain in use: ${error.message}`,
        )
    },
  }
}

function read(options: TlsOptions): tls.SecureContextOptions {
  try {
    const pem: Pem = Object.fromEntries(
      KEYS.flatMap((key) => (options[key] === undefined ? [] : [[key, textOf(key, options[key])]])),
    )
    const settings: tls.SecureContextOptions = { minVersion: 'TLSv1.3', ...pem }
    tls.createSecureContext(settings)
    return settings
  } catch (cause) {
    throw new TlsFailedError(
      `the TLS key, certificate or authority cannot be used: ${toError(cause).message}; give PEM strings or files that belong together`,
      { cause },
    )
  }
}

function textOf(key: keyof Pem, given: string | Buffer): string {
  const text = isFile(given)
    ? readPemFile(key, given)
    : unescaped(typeof given === 'string' ? given : decodeText(given))
  const begins = text.match(/-----BEGIN /g)?.length ?? 0
  if (begins === 0) throw new Error(`\`${key}\` holds no PEM text`)
  if (begins !== text.match(/-----END /g)?.length) throw new Error(`\`${key}\` ends in the middle`)
  // OpenSSL treats a string without certificates as "no authority", and would refuse every other side.
  if (key === 'ca') new X509Certificate(text)
  return text
}

function readPemFile(key: string, file: string): string {
  try {
    return decodeText(readFileSync(file))
  } catch (cause) {
    // The value may be a secret without its first line, so it is shown only if it contains a dot, which Base64 does
    // not.
    const name = file.includes('.') ? ` ${file}` : ''
    throw new Error(
      `\`${key}\` is neither a PEM text nor a file that can be read${name} (${(cause as { code?: string }).code})`,
    )
  }
}

/** Every PEM string begins with such a line; any other value is a file name. */
function isFile(given: string | Buffer | undefined): given is string {
  return typeof given === 'string' && !given.includes('-----BEGIN')
}

/** An environment variable often contains its line breaks as `\n`. */
function unescaped(text: string): string {
  return text.includes('\n') ? text : text.replaceAll('\\n', '\n')
}
