/**
 * The log's keys in etcd, under one prefix:
 *
 *     identity              which fleet the log belongs to, and its format
 *     head                  the last entry of the log; every append compares and rewrites it
 *     history               the leaderships that appended to the log; see leadership-history.ts
 *     leader                the leading coordinator; attached to its lease
 *     log/<last index>      a batch of entries; the key names the last one
 *     nodes/<node id>       a running coordinator and its address; attached to its lease
 *     rollback              the last rollback that a coordinator noticed; see rollback-mark.ts
 *     snapshot              the newest complete snapshot
 *     snapshots/<name>/<n>  its pieces
 *
 * One watch from `head` to the end of `log/` sees every append and every change of the leader, in order.
 */
export class Keys {
  readonly prefix: string
  readonly identity: string
  readonly head: string
  readonly history: string
  readonly leader: string
  readonly rollback: string
  readonly snapshot: string
  /** A key that never exists, for writes without effect. */
  readonly unused: string

  constructor(prefix: string) {
    this.prefix = prefix
    this.identity = `${prefix}identity`
    this.head = `${prefix}head`
    this.history = `${prefix}history`
    this.leader = `${prefix}leader`
    this.rollback = `${prefix}rollback`
    this.snapshot = `${prefix}snapshot`
    this.unused = `${prefix}unused`
  }

  /** All keys of the log. */
  get all(): { readonly key: string; readonly end: string } {
    return { key: this.prefix, end: after(this.prefix) }
  }

  /** The key of the batch that ends with this entry. Sixteen hex digits, so keys sort like numbers. */
  batch(lastIndex: number): string {
    return `${this.prefix}log/${digits(lastIndex)}`
  }

  /** The exclusive end of the range of all batches. */
  get batchesEnd(): string {
    return after(`${this.prefix}log/`)
  }

  /** The last entry of the batch with this key. */
  indexOf(batch: string): number {
    return Number.parseInt(batch.slice(`${this.prefix}log/`.length), 16)
  }

  node(nodeId: number): string {
    return `${this.prefix}nodes/${nodeId}`
  }

  get nodes(): { readonly key: string; readonly end: string } {
    return { key: `${this.prefix}nodes/`, end: after(`${this.prefix}nodes/`) }
  }

  /** All pieces of one snapshot. */
  pieces(snapshot: string): { readonly key: string; readonly end: string } {
    const key = `${this.prefix}snapshots/${snapshot}/`
    return { key, end: after(key) }
  }

  piece(snapshot: string, number: number): string {
    return `${this.pieces(snapshot).key}${digits(number)}`
  }

  /** The pieces of every snapshot. */
  get allPieces(): { readonly key: string; readonly end: string } {
    return { key: `${this.prefix}snapshots/`, end: after(`${this.prefix}snapshots/`) }
  }
}

function digits(value: number): string {
  return value.toString(16).padStart(16, '0')
}

/** The end of the range of all keys that begin with `key`. Its last character is a slash. */
function after(key: string): string {
  return `${key.slice(0, -1)}0`
}
