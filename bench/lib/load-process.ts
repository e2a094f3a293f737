// The other side of `startLoad`. The process ends when its parent is gone.
import type { LoadCall } from './load.ts'

const { open } = await import(`../${process.argv[2]}`)
let functions: Readonly<Record<string, (...args: readonly unknown[]) => unknown>> = {}

async function carryOut([name, ...args]: LoadCall): Promise<unknown> {
  if (name !== 'open') return functions[name]!(...args)
  functions = await open(...args)
  return Object.keys(functions)
}

process.on('message', (call: LoadCall) => {
  carryOut(call).then(
    (value) => process.send?.({ value }),
    (error: unknown) => process.send?.({ error: String((error as Error).stack ?? error) }),
  )
})
process.once('disconnect', () => process.exit(0))
