import { LEADING } from './sql-text.ts'

const LEVEL =
  '\\s+isolation\\s+level\\s+(read\\s+uncommitted|read\\s+committed|repeatable\\s+read|serializable)\\s*;?\\s*$'
const BEGIN = new RegExp(`${LEADING}(?:begin|start)(?:\\s+work|\\s+transaction)?${LEVEL}`, 'i')
const SET = new RegExp(`${LEADING}set\\s+transaction${LEVEL}`, 'i')

/** A statement with which an ORM sets the isolation level. */
export interface LevelStatement {
  readonly begins: boolean
  /** Spelled as in `IsolationLevel`. */
  readonly level: string
}

export function levelStatement(text: string): LevelStatement | undefined {
  const begun = BEGIN.exec(text)
  const level = (begun ?? SET.exec(text))?.[1]
  return level === undefined ? undefined : { begins: begun !== null, level: level.toLowerCase().replace(/\s+/g, ' ') }
}

/** Advice for error messages. */
export const LEVEL_OPTION = "ask for the level in transaction({ isolation: 'serializable' }, …)"
