import { EntryKind, type LogIndex } from '../../../protocol/index.ts'
import type { WalRecord } from '../../../wal/index.ts'
import { type ConfigurationData, decodeConfiguration } from '../../raft/index.ts'
import { decodeEntries, decodeRaftRecord, RaftRecordType } from './records.ts'

/** Collects the configurations among the entries of a log, without those that later records replace. */
export class LoggedConfigurations {
  readonly #byIndex = new Map<LogIndex, ConfigurationData>()

  /** Adds the next record. @throws ReplicaLogMalformedError */
  add({ type, payload }: WalRecord): void {
    if (type === RaftRecordType.base && decodeRaftRecord('base', payload).discard) this.#byIndex.clear()
    if (type !== RaftRecordType.entries) return
    let isFirst = true
    decodeEntries(payload, ({ kind, index, data }) => {
      // Raft §5.3: a record replaces the entries from its first index on.
      if (isFirst) for (const known of this.#byIndex.keys()) if (known >= index) this.#byIndex.delete(known)
      isFirst = false
      if (kind === EntryKind.configuration) this.#byIndex.set(index, decodeConfiguration(data))
    })
  }

  /** Those after entry `index`, in the order of the log. */
  after(index: number): readonly (ConfigurationData & { readonly index: LogIndex })[] {
    return [...this.#byIndex].filter(([at]) => at > index).map(([at, data]) => ({ ...data, index: at }))
  }
}
