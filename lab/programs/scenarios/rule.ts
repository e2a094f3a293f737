import type { Stack } from '../matrix.ts'

export interface Rule {
  /** Whether it begins its own transactions. Otherwise it runs among the ordinary operations of one. */
  readonly isRequest: boolean
  readonly isPossible: (stack: Stack) => boolean
  readonly forms: readonly string[]
}

export const isPg = ({ driver, orm }: Stack): boolean => driver === 'pg' && orm === 'no-orm'
export const isMysql2 = ({ driver, orm }: Stack): boolean => driver.startsWith('mysql2') && orm === 'no-orm'
