// Writes to the key-value store. The oracle counts its keys among the rows of `a`.
import type { Application } from './application.ts'
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation } from './program.ts'
import { isRefusal, type Reply, replied } from './trace.ts'

type Put = Extract<Operation, { kind: 'put' }>

export async function put(interpreter: Interpreter, { sender }: Put, { tx, attempt }: Context): Promise<void> {
  const { store, concordat, outside } = interpreter.app
  const client = sender === 'store' ? store! : await tx!.enlist(store!)
  const write = (reply: Reply, owner: Context): Promise<void> => {
    const { id, who } = interpreter.newRow('a', reply, owner)
    return client.put(String(id), who)
  }
  if (sender !== 'inner') return replied((reply) => write(reply, { attempt }))
  // The key must exist if and only if the inner transaction reports a commit.
  const inner = replied((reply) => outside(() => concordat.transaction(() => write(reply, {}))))
  await inner.catch((error) => isRefusal(error) || Promise.reject(error))
}

/** The ids of the committed writes. Those of a round fit in one page. */
export async function storedIds({ store }: Application): Promise<number[]> {
  const page = await store?.scan({ limit: 10_000 })
  return page?.entries.map(({ key }) => Number(key)) ?? []
}
