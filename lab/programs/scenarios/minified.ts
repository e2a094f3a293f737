import type { Saga } from '../../../src/exports/saga.ts'
import { planWrites } from '../callbacks/workflows.ts'
import type { Interpreter } from '../interpreter.ts'
import { PlannedError, replied } from '../trace.ts'
import { SIDE } from './operations.ts'

/**
 * A saga catches a step's error by its class, and then writes. In between, it is replayed by the next build, whose minifier has chosen
 * another name. If Concordat refuses the error and repeats the step, all later builds keep the names.
 */
export async function minified(interpreter: Interpreter): Promise<void> {
  const { load, workers } = interpreter.app
  const Refused: new (message: string) => Error = (await load('saga')).Refused
  class SoldOut extends Refused {}
  const deploy = (value: string): unknown => Object.defineProperty(SoldOut, 'name', { value })
  let [calls, catches] = [0, 0]
  const reserve = async (): Promise<never> => {
    deploy(++calls === 1 ? 'e' : 'SoldOut')
    throw new SoldOut('no seat is left')
  }
  const run = await workers.sagaRunner()
  await replied((reply) => {
    const write = planWrites(interpreter, [SIDE], reply, {})
    return run(async (saga: Saga) => {
      const error = await saga.step('reserve', reserve).catch((thrown: unknown) => thrown)
      if (calls === 1 && ++catches === 1) {
        deploy('t')
        throw new PlannedError()
      }
      if (error instanceof SoldOut) await saga.step('waiting-list', write)
    })
  })
}
