import { makeTxid, type Txid } from '../../../src/base/ids.ts'

/** The txid number `age`; a greater number is younger. @internal */
export function txidOf(age: number): Txid {
  return makeTxid(1_750_000_000_000 + age, Buffer.alloc(10, 7))
}

/** The first twelve txids, oldest first. @internal */
export const TXIDS: readonly Txid[] = Array.from({ length: 12 }, (_, age) => txidOf(age))
