import { type NodeId, parseJson, parseNodeId } from '../../../../base/index.ts'
import type { StopFacts } from './stop-review.ts'

/** The facts that a member reports about itself, about once a second. diagnosis.ts interprets them. */
export interface HealthFacts {
  /** Members to which it has failed to connect for a while, at the addresses that the fleet knows. */
  readonly missed: readonly NodeId[]
  /** Only the reserve for decisions is left on its disk. */
  readonly diskFull: boolean
  /** Its wall clock: milliseconds since 1970. */
  readonly wallMs: number
  /** How long ago each database or service last had a working connection with it, in ms. */
  readonly answers: ReadonlyMap<string, number>
  /** Applications and services that are connected to it. */
  readonly clients: number
  /**
   * For each of these members, the number of applications that are connected here but cannot connect to that member.
   */
  readonly clientsMiss: ReadonlyMap<NodeId, number>
  readonly stop?: StopFacts | undefined
}

/** The expected shape of the JSON. `decodeFacts` validates each value. */
interface EncodedFacts extends Partial<Omit<HealthFacts, 'answers' | 'clientsMiss'>> {
  readonly answers?: readonly (readonly unknown[])[]
  readonly clientsMiss?: readonly (readonly unknown[])[]
}

/** Encodes the facts as JSON. Later releases may add fields. */
export function encodeFacts({ answers, clientsMiss, ...facts }: HealthFacts): string {
  return JSON.stringify({ ...facts, answers: [...answers], clientsMiss: [...clientsMiss] })
}

/** Returns undefined for malformed input. Its sender then counts as a member that does not report. */
export function decodeFacts(text: string): HealthFacts | undefined {
  try {
    const {
      missed = [],
      diskFull = false,
      wallMs,
      answers = [],
      clients = 0,
      clientsMiss = [],
      stop,
    } = parseJson(text) as EncodedFacts
    return {
      missed: missed.map(parseNodeId),
      diskFull: diskFull === true,
      wallMs: numberOf(wallMs),
      answers: new Map(answers.map(([name, agoMs]: readonly unknown[]) => [String(name), numberOf(agoMs)])),
      clients: numberOf(clients),
      clientsMiss: new Map(
        clientsMiss.map(([node, count]: readonly unknown[]) => [parseNodeId(numberOf(node)), numberOf(count)]),
      ),
      ...(stop === undefined ? {} : { stop: stopOf(stop) }),
    }
  } catch {
    return undefined
  }
}

function stopOf({ wish, askedMs, heard, behind }: StopFacts): StopFacts {
  return {
    wish: wish === 'asks' || wish === 'leaves' ? wish : 'stays',
    askedMs: numberOf(askedMs),
    heard: heard.map(([node, ms]) => [parseNodeId(node), numberOf(ms)]),
    behind: behind.map(parseNodeId),
  }
}

function numberOf(value: unknown): number {
  if (typeof value !== 'number') throw new TypeError('not a number')
  return value
}
