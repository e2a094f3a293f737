import { freePorts } from '../../../src/demo/local-databases/index.ts'
import type { ServerProcess } from '../../../src/demo/local-fleet/index.ts'

/** `host:port` of free ports on loopback. */
export async function freeAddresses(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
}

/** Starts those that do not run, and waits until each answers. */
export async function startAll(processes: readonly ServerProcess[]): Promise<void> {
  for (const each of processes) each.start()
  await Promise.all(processes.map((each) => each.answering()))
}
