import { join } from 'node:path'
import { systemClock, waitAtMost } from '../../base/index.ts'
import type { DemoDatabases } from '../demo-databases.ts'
import { PROGRAM } from '../fleet.ts'
import { ServerProcess } from '../local-fleet/index.ts'
import { type WaitContext, waitFor } from '../wait-for.ts'
import { startSupportDesk } from './support-desk.ts'

const STOP_MS_MAX = 3_000

/** `concordat console`, in a process that is never killed. The coordinators' own consoles die with them. */
export class DemoConsole {
  #process: ServerProcess | undefined
  #stopDesk: (() => Promise<void>) | undefined

  get #link(): string | undefined {
    return /^http:\S+$/m.exec(this.#process?.log ?? '')?.[0]
  }

  /** Call `stop` also if it throws. @param coordinators undefined with a deciding database @returns the link */
  async start(
    directory: string,
    databases: DemoDatabases,
    coordinators: readonly string[] | undefined,
    context: WaitContext & { readonly onUnexpectedEnd: (line: string) => void },
  ): Promise<string> {
    const { flights, hotels } = databases.endpoints
    const support = await databases.createDatabase('support')
    const others = coordinators === undefined ? [`hotels=${hotels.url}`] : ['--coordinators', coordinators.join(',')]
    this.#process = new ServerProcess({
      name: 'the console',
      args: [PROGRAM, 'console', `flights=${flights}`, `support=${support}`, ...others, '--by', 'demo'],
      logFile: join(directory, 'console.log'),
      onUnexpectedEnd: context.onUnexpectedEnd,
    })
    this.#process.start()
    this.#stopDesk = await startSupportDesk(support)
    await waitFor({
      ...context,
      what: 'the console',
      missing: async () => (this.#link ? undefined : 'it has printed no link'),
    })
    return this.#link!
  }

  /** Idempotent. */
  async stop(): Promise<void> {
    const stopping = this.#stopDesk?.()
    this.#stopDesk = undefined
    // The demo may have killed their database.
    await waitAtMost(systemClock, STOP_MS_MAX, Promise.allSettled([stopping]))
    await this.#process?.stop()
  }
}
