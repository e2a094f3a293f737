import { ConcordatError } from '../../base/index.ts'

/** The keys under the configured prefix belong to another fleet, to another log, or to a newer release. */
export class EtcdLogForeignError extends ConcordatError {
  readonly code = 'ETCD_LOG_FOREIGN'
}

/** The log in etcd is damaged or incomplete, so this coordinator can't follow it. */
export class EtcdLogDamagedError extends ConcordatError {
  readonly code = 'ETCD_LOG_DAMAGED'

  constructor(prefix: string, cause: Error) {
    super(
      `the decision log under ${prefix} in etcd can't be used: ${cause.message}. Nothing was changed. Another program ` +
        'may have changed these keys. Restore a backup into a new prefix: docs/operating/etcd.md.',
      { cause },
    )
  }
}

/** The log in etcd lost entries that this coordinator has applied, or may have lost later ones. */
export class EtcdLogRolledBackError extends ConcordatError {
  readonly code = 'ETCD_LOG_DAMAGED'

  constructor(prefix: string, reason: string) {
    super(
      `the decision log under ${prefix} in etcd was rolled back: ${reason}. etcd was probably restored, and decisions ` +
        'may be missing. The rollback is recorded in etcd, so that the leader sets the guard. Restart this coordinator, ' +
        'then see docs/operating/incidents.md#the-guard.',
    )
  }
}

/** An operator's command does not apply to a log in etcd. */
export class EtcdLogUnsupportedError extends ConcordatError {
  readonly code = 'ETCD_LOG_UNSUPPORTED'
}
