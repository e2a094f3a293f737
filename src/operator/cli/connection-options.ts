import { type Command, Option } from 'commander'
import type { AskOptions } from '../../coordinator/admin-api/index.ts'
import { oneAddress, readPem, wholeNumber } from './flag-values.ts'

/** The flags of every command that talks to coordinators. */
export interface CoordinatorFlags {
  readonly coordinators: readonly string[]
  readonly timeout: number
  readonly json?: boolean
  readonly token?: string
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

const COORDINATORS_DEFAULT = ['127.0.0.1:7400']

/** A separate help section, so that the options common to most commands do not bury a command's own. */
const CONNECTION = 'Connection:'

/** Adds `--coordinators`, `--timeout`, `--json`, `--token` and the TLS flags. */
export function addCoordinatorOptions(command: Command): Command {
  // Help shows sections in the order of their first option, so one of the command's own section comes first.
  command
    .option('--json', 'print one line of JSON')
    .addOption(
      new Option('-c, --coordinators <host:port,…>', 'addresses of coordinators')
        .env('CONCORDAT_COORDINATORS')
        .default(COORDINATORS_DEFAULT, '127.0.0.1:7400')
        .argParser(coordinatorAddresses)
        .helpGroup(CONNECTION),
    )
    .addOption(
      new Option('--timeout <ms>', 'how long to wait for each answer')
        .default(3_000)
        .argParser(wholeNumber)
        .helpGroup(CONNECTION),
    )
    .addOption(
      new Option('--token <text>', 'access token, instead of a certificate; safer in the environment')
        .env('CONCORDAT_TOKEN')
        .helpGroup(CONNECTION),
    )
  return addTlsOptions(command)
}

/** Adds `--tls-ca`, `--tls-cert` and `--tls-key`. */
export function addTlsOptions(command: Command): Command {
  return command
    .addOption(pemOption('--tls-ca <file>', 'use TLS, and trust certificates of this authority', 'TLS_CA'))
    .addOption(pemOption('--tls-cert <file>', 'client certificate, for mutual TLS', 'TLS_CERT'))
    .addOption(pemOption('--tls-key <file>', "the client certificate's private key", 'TLS_KEY'))
}

function pemOption(flag: string, text: string, variable: string): Option {
  return new Option(flag, `${text} (PEM)`).env(`CONCORDAT_${variable}`).argParser(readPem).helpGroup(CONNECTION)
}

/** The connection settings among the flags. */
export function askOptions(flags: Omit<CoordinatorFlags, 'coordinators'>): AskOptions {
  const { timeout: timeoutMs, token, tlsCa: ca, tlsCert: cert, tlsKey: key } = flags
  const tls = (ca ?? cert ?? key) === undefined ? undefined : { ca, cert, key }
  return { timeoutMs, tls, token: token ? token.trim() : undefined }
}

export function coordinatorAddresses(text: string): readonly string[] {
  // Environment variables and generated lists often end with a line break or an extra comma.
  const found = text.split(',').flatMap((address) => address.trim() || [])
  return found.length === 0 ? COORDINATORS_DEFAULT : found.map(oneAddress)
}
