import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { parseAddress } from '../../base/index.ts'
import { askKvStatus, type KvStatus } from '../../databases/kv/index.ts'
import { type ProcessPlan, ServerProcess } from './server-process.ts'

/** How to run a key-value store on this machine. */
export interface StorePlan extends Pick<ProcessPlan, 'env' | 'onUnexpectedEnd'> {
  /** The store has a folder in it, for its configuration, its log and its data. */
  readonly directory: string
  /** Its configuration file, without `data`. */
  readonly config: { readonly name: string; readonly listen: string; readonly [key: string]: unknown }
  /** Node's arguments that run the `concordat` command. */
  readonly program: readonly string[]
}

const STATUS_MS_MAX = 2_000

/** A key-value store as an operator runs it: `concordat participant kv --config FILE`. It is not started. */
export function storeProcess({ directory, config, program, ...rest }: StorePlan): ServerProcess {
  const home = join(directory, config.name)
  const configFile = join(home, 'participant.yaml')
  mkdirSync(home)
  writeFileSync(configFile, stringify({ data: './data', ...config }))
  return new ServerProcess({
    name: config.name,
    args: [...program, 'participant', 'kv', '--config', configFile],
    logFile: join(home, 'log'),
    ask: () => storeStatus(config.listen),
    ...rest,
  })
}

/** @throws when the store at `host:port` does not answer */
export function storeStatus(address: string): Promise<KvStatus> {
  return askKvStatus(parseAddress(address)!, { timeoutMs: STATUS_MS_MAX })
}
