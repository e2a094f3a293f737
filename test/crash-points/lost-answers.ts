import type { Socket } from 'node:net'
import { dieOrWait, type FailpointAction } from '../../src/operator/cli/serve/armed-failpoint.ts'
import type { BankUrls } from '../support/banks.support.ts'

/**
 * What an application does at a point. A process that has stood still finds the database's answer in its socket, although the
 * connection is gone by then; "sent, and is not answered" needs that the answer is lost with it.
 */
export function loseAnswers(banks: BankUrls): FailpointAction {
  return (hit, order, taken) => {
    dieOrWait(hit, order, taken)
    if (!hit.name.endsWith('.sent')) return
    const url = banks[hit.place as keyof BankUrls]
    if (url === undefined) return
    const port = Number(new URL(url).port)
    for (const socket of openSockets()) if (socket.remotePort === port) socket.destroy()
  }
}

/** Node has no other way to the sockets of drivers. */
function openSockets(): readonly Socket[] {
  const { _getActiveHandles: handles } = process as unknown as { _getActiveHandles(): readonly object[] }
  return handles.call(process).filter((handle): handle is Socket => 'remotePort' in handle)
}
