import { readFileSync } from 'node:fs'
import { InvalidArgumentError } from 'commander'
import {
  type BranchId,
  ConfigError,
  decodeText,
  parseGid,
  parseNumber,
  parseTxid,
  resolveUserPath,
  type Txid,
  toError,
} from '../../base/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'

/** Makes a parser report its errors as usage errors. */
export function flagValue<T>(parse: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return parse(text)
    } catch (error) {
      throw new InvalidArgumentError(toError(error).message)
    }
  }
}

/** Checks `host:port`. */
export const oneAddress = flagValue((text): string => {
  parseEndpoint(text)
  return text
})

/** Parses a whole number of at least 1. */
export function wholeNumber(text: string): number {
  const value = parseNumber(text)
  if (Number.isInteger(value) && value >= 1) return value
  throw new InvalidArgumentError('It must be a whole number, at least 1.')
}

/** Reads the file that a flag names. An empty path, as from an empty variable, means no file. */
export function readPem(path: string): string | undefined {
  try {
    return path === '' ? undefined : decodeText(readFileSync(resolveUserPath(path)))
  } catch (error) {
    throw new InvalidArgumentError(`It can't be read (${toError(error).message}).`)
  }
}

/** A transaction, identified by its txid or by the gid of one of its branches. */
export interface Target {
  readonly txid: Txid
  readonly branch?: BranchId | undefined
  /** A gid contains the cluster's name, so the coordinators can refuse a transaction of another cluster. */
  readonly cluster?: string
}

/** @throws MalformedIdError */
export function parseTarget(text: string): Target {
  // The usual message would repeat the URL with its password.
  if (text.includes('://'))
    throw new ConfigError('a URL stands in the place of the txid. Repeat the flag before each URL')
  return parseGid(text) ?? { txid: parseTxid(text) }
}
