import type { Context, Interpreter } from '../interpreter.ts'
import { hook } from './hooks.ts'
import { call, lateCall, resave } from './methods.ts'
import type { CallbackOperation } from './operations.ts'
import { lazy, step } from './workflows.ts'

export function performCallback(
  interpreter: Interpreter,
  operation: CallbackOperation,
  context: Context,
): Promise<unknown> {
  switch (operation.kind) {
    case 'call':
      return call(interpreter, operation, context)
    case 'late-call':
      return lateCall(interpreter, operation, context)
    case 'resave':
      return resave(interpreter, operation, context)
    case 'hook':
      return hook(interpreter, operation, context)
    case 'lazy':
      return lazy(interpreter, operation, context)
    case 'step':
      return step(interpreter, operation)
  }
}
