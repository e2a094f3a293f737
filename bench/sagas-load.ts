import { ACCOUNTS_PER_CALLER } from './lib/accounts.ts'
import { drive, type Stretch } from './lib/samples.ts'
import { openConcordat } from './sagas/concordat.ts'
import type { Contender, Name, Setting, Workload } from './sagas/contender.ts'
import { openDbos } from './sagas/dbos.ts'
import { openRestate } from './sagas/restate.ts'
import { openTemporal } from './sagas/temporal.ts'

const OPEN: Readonly<Record<Name, (setting: Setting) => Promise<Contender>>> = {
  concordat: openConcordat,
  dbos: openDbos,
  restate: openRestate,
  temporal: openTemporal,
}

/** The load process of one contender. */
export async function open({ name, setting }: { readonly name: Name; readonly setting: Setting }) {
  const contender: Contender & { transfer?(account: number): Promise<void> } = await OPEN[name](setting)
  let made = 0
  return {
    /** @param workload `twoPhase`: Concordat's transaction instead of a saga */
    run: (workload: Workload | 'twoPhase', callers: number, seconds: number): Promise<Stretch> =>
      drive(callers, seconds, async (caller) => {
        made += 1
        // Three steps change three accounts, one after the other.
        const account = caller * ACCOUNTS_PER_CALLER + ((3 * made) % ACCOUNTS_PER_CALLER)
        if (workload === 'twoPhase') await contender.transfer!(account)
        else await contender.run(workload, `${process.pid}-${made}`, account)
      }),
    close: (): Promise<void> => contender.close(),
  }
}
