import { type Hello, PROTOCOL_MAJOR, PROTOCOL_MINOR, type Rejected, type Welcome } from './messages.ts'

type Given<Message, Needed extends keyof Message, Optional extends keyof Message> = Pick<Message, Needed> & {
  readonly [Key in Optional]?: Message[Key] | undefined
}

/** A hello in this release's version, unless `protocolMinor` names an older one. */
export function helloOf(given: Given<Hello, 'role' | 'name', 'clusterId' | 'node' | 'token' | 'protocolMinor'>): Hello {
  const { role, name, clusterId, node, token, protocolMinor = PROTOCOL_MINOR } = given
  const hello = { kind: 'hello', protocolMajor: PROTOCOL_MAJOR, protocolMinor, role, clusterId, node, name } as const
  return token === undefined ? hello : { ...hello, token }
}

/** A welcome in this release's version, unless `protocolMinor` names an older one. */
export function welcomeOf(given: Given<Welcome, 'clusterId' | 'node', 'leader' | 'protocolMinor'>): Welcome {
  const { clusterId, node, leader, protocolMinor = PROTOCOL_MINOR } = given
  return { kind: 'welcome', protocolMajor: PROTOCOL_MAJOR, protocolMinor, clusterId, node, leader }
}

export function rejectionOf(code: string, message: string): Rejected {
  return { kind: 'rejected', code, message }
}
