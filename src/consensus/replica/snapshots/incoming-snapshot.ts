import type { InstallSnapshot } from '../../../protocol/index.ts'
import { FileDraft } from '../../../wal/index.ts'
import { SnapshotParser } from '../../decision-log/index.ts'
import type { SnapshotStore } from './snapshot-store.ts'
import { receivedName } from './snapshot-store.ts'

type Wanted = Pick<InstallSnapshot, 'snapshot' | 'snapshotId' | 'totalBytes'>

/** A partly received snapshot. The received part is checked. */
export class IncomingSnapshot {
  /** The file with the bytes so far. Add to it only through `append`. */
  readonly draft: FileDraft
  readonly #wanted: Wanted
  readonly #parser: SnapshotParser
  readonly #clusterId: string

  private constructor(wanted: Wanted, draft: FileDraft, parser: SnapshotParser, clusterId: string) {
    this.#wanted = wanted
    this.draft = draft
    this.#parser = parser
    this.#clusterId = clusterId
  }

  /** Continues with the valid part that an earlier run left, or begins. */
  static async open(store: SnapshotStore, { snapshot, snapshotId, totalBytes }: Wanted): Promise<IncomingSnapshot> {
    const path = store.pathOf(receivedName(snapshot, snapshotId))
    const parser = new SnapshotParser()
    const check = (piece: Buffer): number => {
      parser.push(piece)
      return parser.goodBytes
    }
    const { disk, clusterId } = store
    const left = await FileDraft.resume(disk, path, check)
    // The bytes after the last valid part will be sent again.
    parser.rewind()
    const wanted = { snapshot, snapshotId, totalBytes }
    if (left !== undefined && left.length <= totalBytes) return new IncomingSnapshot(wanted, left, parser, clusterId)
    await left?.discard()
    return new IncomingSnapshot(wanted, await FileDraft.begin(disk, path), new SnapshotParser(), clusterId)
  }

  isOf({ snapshot, snapshotId, totalBytes }: Wanted): boolean {
    const wanted = this.#wanted
    const isSame = wanted.snapshot.index === snapshot.index && wanted.snapshot.term === snapshot.term
    return isSame && wanted.snapshotId === snapshotId && wanted.totalBytes === totalBytes
  }

  /** Why the received part cannot belong to the snapshot; undefined if it can. */
  get fault(): string | undefined {
    const { fault, header } = this.#parser
    if (fault !== undefined) return `at byte ${fault.offset} ${fault.what}`
    if (header === undefined) return undefined
    const { index, term } = header.position
    if (header.clusterId !== this.#clusterId) return `it belongs to cluster ${header.clusterId}`
    const { snapshot } = this.#wanted
    return index === snapshot.index && term === snapshot.term ? undefined : `it covers entry ${index} of term ${term}`
  }

  async append(data: Uint8Array): Promise<void> {
    this.#parser.push(Buffer.from(data.buffer, data.byteOffset, data.byteLength))
    if (this.#parser.fault === undefined) await this.draft.appendGradually(data)
  }

  /** Called when all bytes are received. Returns the fault of the whole snapshot, if any. */
  end(): string | undefined {
    this.#parser.end()
    if (this.fault !== undefined) return this.fault
    return this.#parser.snapshotId === this.#wanted.snapshotId ? undefined : 'it is not the one that was announced'
  }
}
