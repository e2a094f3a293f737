import { warnOnce } from '../../databases/sql/index.ts'
import type { WaitingMessage } from '../../workflows/messages/index.ts'

/** For an adapter that cannot send headers. */
export function warnOfHeaders(messages: readonly WaitingMessage[], adapter: string, advice: string): void {
  if (messages.some(({ headers = {} }) => Object.keys(headers).length > 0))
    warnOnce(`${adapter}() has published a message without its headers. ${advice}`)
}
