import type { Context, Interpreter } from '../interpreter.ts'
import type { Rule } from './rule.ts'

export type Perform = (interpreter: Interpreter, context: Context) => Promise<unknown>

/** A function for each form of these scenarios. */
export type Performers<Rules extends Record<string, Rule>> = {
  readonly [Name in keyof Rules]: Readonly<Record<Rules[Name]['forms'][number], Perform>>
}
