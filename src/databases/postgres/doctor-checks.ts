import type { Clock } from '../../base/index.ts'
import { toError } from '../../base/index.ts'
import type { Observation } from '../sql/index.ts'
import { clockObservation, error, ok, warning } from '../sql/index.ts'
import type { Row, Run } from './driver.ts'
import { sqlStateOf } from './errors.ts'
import { mayActAs } from './privileges.ts'
import { elementsOf } from './result-values.ts'
import { surveyPostgres } from './setup-check.ts'
import type { PostgresWitness } from './witness.ts'

const SERVER = `SELECT current_setting('server_version') AS version,
  current_setting('max_prepared_transactions')::int AS slots, current_setting('max_connections')::int AS connections,
  current_setting('fsync') AS fsync, current_setting('full_page_writes') AS full_page_writes,
  current_setting('synchronous_commit') AS synchronous_commit,
  current_setting('synchronous_standby_names') AS standby_names, pg_is_in_recovery() AS standby,
  (SELECT count(*) FROM pg_prepared_xacts)::int AS used,
  (SELECT count(*) FROM pg_stat_replication WHERE coalesce(state, 'streaming') IN ('streaming', 'catchup') AND pid NOT IN
    (SELECT active_pid FROM pg_replication_slots WHERE slot_type = 'logical' AND active_pid IS NOT NULL))::int AS replicas,
  current_user AS username, (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) AS superuser,
  pg_has_role(current_user, 'pg_read_all_stats', 'USAGE') AS sees_all,
  pg_has_role(current_user, 'pg_signal_backend', 'USAGE') AS signals_all,
  (extract(epoch FROM clock_timestamp()) * 1000)::float8 AS clock_ms`

/** Settings of this database or of any role in it that differ from the server's. They are kept as they were written. */
const OVERRIDES = `SELECT coalesce(r.rolname, 'every role') AS role,
    CASE lower(c.setting) WHEN 'synchronous_commit=local' THEN 'local' ELSE 'off' END AS value
  FROM pg_db_role_setting s CROSS JOIN LATERAL unnest(s.setconfig) AS c(setting)
  LEFT JOIN pg_roles r ON r.oid = s.setrole
  WHERE s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    AND c.setting ~* '^synchronous_commit=(off|false|no|0|local)$'`

const CONNECTED = `SELECT DISTINCT usename::text FROM pg_stat_activity JOIN pg_roles ON rolname = usename
    WHERE datname = current_database() AND usename <> current_user AND NOT rolsuper
      AND coalesce(backend_type, 'client backend') = 'client backend'`

/**
 * The owners of prepared branches, and the connected users, who may prepare some. Connected superusers are ignored,
 * because they are usually people. An unprivileged user does not see `backend_type`. `others` are the users whose
 * statements can be cancelled only with pg_signal_backend.
 */
const OTHER_USERS = `SELECT
  ARRAY(SELECT DISTINCT owner::text FROM pg_prepared_xacts
    WHERE database = current_database() AND NOT ${mayActAs('current_user', 'owner')} AND gid LIKE 'cdt\\_%' ORDER BY 1) AS owners,
  ARRAY(${CONNECTED} AND NOT ${mayActAs('current_user', 'usename')} ORDER BY 1) AS users,
  ARRAY(${CONNECTED} AND NOT pg_has_role(current_user, usename, 'USAGE') ORDER BY 1) AS others`

/** Above this fraction of used slots, PREPARE will soon fail. */
const SLOTS_FULL_SHARE = 0.9

/** Checks that a PostgreSQL server supports Concordat's guarantees. */
export async function examinePostgres(run: Run, clock: Clock): Promise<readonly Observation[]> {
  const askedMs = clock.wallMs()
  const row = (await run(SERVER)).rows[0] ?? {}
  const answeredMs = clock.wallMs()
  const overrides = (await run(OVERRIDES)).rows
  const users = (await run(OTHER_USERS)).rows[0] ?? {}
  const found = await surveyPostgres(run)
  const isOff = (what: string): boolean => found.some((finding) => finding.what === what)
  return [
    isOff('serverTooOld')
      ? error('serverTooOld', `It is PostgreSQL ${row.version}, and concordat needs 13 or newer.`, 'Upgrade it.')
      : ok('version', `PostgreSQL ${row.version}.`),
    ...(row.standby === true
      ? [
          error(
            'standby',
            'It is a read-only standby: no branch can be prepared or ended here.',
            'Use the URL of the primary.',
          ),
        ]
      : []),
    preparedTransactions(row),
    ...ownership(row, users),
    ...deadlockVictims(row, users),
    durability(row),
    ...synchronousCommit(row, overrides),
    ...replicas(row),
    clockObservation(Number(row.clock_ms), askedMs, answeredMs),
    ...(row.sees_all === true
      ? []
      : [ok('statementsHidden', HIDDEN, `Optional: GRANT pg_read_all_stats TO ${row.username};`)]),
  ]
}

const HIDDEN = "concordat in-doubt can't show what other users' blocked sessions run."

function preparedTransactions({ slots, used, connections }: Row): Observation {
  const [max, taken] = [Number(slots), Number(used)]
  if (max === 0)
    return error(
      'preparedTransactionsOff',
      'max_prepared_transactions is 0, which is the default: every transaction over this database and another participant fails.',
      `Set it in postgresql.conf, to ${connections} (max_connections) for example, and restart PostgreSQL; standbys need at least the same value.`,
    )
  const use = `${taken} of ${max} slots for prepared transactions are in use`
  if (taken >= max) return error('slotsUsedUp', `${use}: nothing more can be prepared.`, `${LOOK} ${RAISE}`)
  if (taken >= max * SLOTS_FULL_SHARE) return warning('slotsNearlyUsedUp', `${use}.`, `${LOOK} ${RAISE}`)
  if (max < Number(connections))
    return warning(
      'slotsFewerThanConnections',
      `${use}, and max_connections is ${connections}: when more than ${max} sessions prepare at a time, the rest is aborted (RESOURCE_EXHAUSTED).`,
      `Fine if fewer transactions than that use this database at a time. Otherwise: ${RAISE}`,
    )
  return ok('preparedTransactions', `${use}.`)
}

const LOOK = 'See what they wait for: concordat in-doubt.'
const RAISE = 'Raise max_prepared_transactions and restart PostgreSQL.'

/** A prepared branch is ended by the user that prepared it, by members of that user, and by superusers. */
function ownership({ username, superuser }: Row, users: Row): readonly Observation[] {
  if (superuser === true) return [ok('ownership', `User ${username} is a superuser: it may end every prepared branch.`)]
  const owners = elementsOf(users.owners)
  if (owners.length > 0)
    return [
      error(
        'foreignOwners',
        `Branches are prepared here by ${owners.join(', ')}, and only their owner, its members and superusers may end them: user ${username} can't, so they keep their locks.`,
        `GRANT ${owners.join(', ')} TO ${username}; or use the same user in the applications' pools and in the configuration.`,
      ),
    ]
  const others = elementsOf(users.users)
  const rule = `User ${username} is not a superuser, so it ends only what it prepared itself, or a role that it is a member of`
  if (others.length === 0) return [ok('ownership', `${rule}; no other user is connected.`)]
  return [
    warning(
      'otherUsersConnected',
      `${rule}, and ${others.join(', ')} ${others.length === 1 ? 'is' : 'are'} connected: what they prepare and leave behind stays in doubt.`,
      `If applications enlist this database as one of them: GRANT ${others.join(', ')} TO ${username}; or use the same user.`,
    ),
  ]
}

/**
 * The victim of a distributed deadlock waits in one of the databases, where the coordinators must cancel its statement.
 */
function deadlockVictims({ username, superuser, signals_all }: Row, users: Row): readonly Observation[] {
  const others = elementsOf(users.others)
  if (superuser === true || signals_all === true || others.length === 0) return []
  return [
    warning(
      'victimsLinger',
      `User ${username} may not end statements of ${others.join(', ')}: the victim of a deadlock over this and other databases keeps its locks here until its wait ends by itself.`,
      `GRANT pg_signal_backend TO ${username}; or use the applications' user in the configuration.`,
    ),
  ]
}

function durability({ fsync, full_page_writes }: Row): Observation {
  if (fsync === 'off')
    return error(
      'fsyncOff',
      'fsync is off: a crash of the machine loses votes and corrupts data.',
      'Turn it on and reload PostgreSQL.',
    )
  if (full_page_writes === 'off')
    return warning(
      'fullPageWritesOff',
      'full_page_writes is off: a crash of the machine can leave torn pages, in prepared branches too.',
      'Turn it on, unless the file system is known never to tear a page.',
    )
  return ok('durability', 'fsync and full_page_writes are on: a vote is on disk before it is given.')
}

/**
 * PREPARE and COMMIT PREPARED are flushed regardless of synchronous_commit. The setting does decide whether they wait
 * for a standby, and whether the plain COMMIT of a single branch is flushed.
 */
function synchronousCommit(
  { synchronous_commit: value, standby_names }: Row,
  overrides: readonly Row[],
): readonly Observation[] {
  const hasStandbys = String(standby_names) !== ''
  const found = [
    ...(value === 'off' || value === 'local' ? [{ where: 'synchronous_commit is', value }] : []),
    ...overrides.map(({ role, value: own }) => ({ where: `For ${role} synchronous_commit is`, value: own })),
  ].filter((each) => each.value === 'off' || hasStandbys)
  if (found.length === 0) return [ok('synchronousCommit', `synchronous_commit is ${value}.`)]
  return found.map((each) => {
    const losses = [
      ...(each.value === 'off' ? ['a crash loses the latest writes outside of transactions'] : []),
      ...(hasStandbys ? ['votes do not wait for the synchronous standbys, so a failover loses them'] : []),
    ]
    return warning('synchronousCommit', `${each.where} ${each.value}: ${losses.join(', and ')}.`, 'Set it to on.')
  })
}

function replicas({ replicas: count, standby_names }: Row): readonly Observation[] {
  if (String(standby_names) !== '') return [ok('synchronousReplicas', 'Commits wait for a synchronous standby.')]
  if (Number(count) === 0) return []
  const many = Number(count) === 1 ? 'A replica is' : `${count} replicas are`
  return [
    warning(
      'asynchronousReplicas',
      `${many} connected, and none is synchronous (synchronous_standby_names is empty): a failover loses the latest votes, and transactions end half committed.`,
      'Set synchronous_standby_names, or never fail over to a replica that lacks a part of the log.',
    ),
  ]
}

/** Whether the coordinators can compare and remove witness rows. Changes nothing. */
export async function examineWitness(run: Run, witness: PostgresWitness | undefined): Promise<readonly Observation[]> {
  if (witness === undefined) return []
  const { name } = witness
  const advice = `Create it as a privileged user, and GRANT SELECT, DELETE ON ${name} to this user, INSERT to those of the applications.`
  try {
    if (await witness.exists(run)) {
      await witness.tryDeletion(run)
      return witnessAccess(name, await witness.access(run, `ARRAY(${CONNECTED})`))
    }
    if (await witness.mayCreate(run))
      return [
        ok('witness', `Witness rows are on; their table ${name} does not exist yet, and is created when it is needed.`),
      ]
    const why = `Witness rows are on, and this user may not create their table ${name}.`
    return [error('witnessUnusable', why, advice)]
  } catch (refusal) {
    if (sqlStateOf(refusal) === undefined) throw refusal
    const why = `Witness rows are on, and this user can't use their table ${name} (${toError(refusal).message}): branches that a failover loses are not found, and old rows stay.`
    return [error('witnessUnusable', why, advice)]
  }
}

/** Only connected users can be checked, because the configuration does not name those of the applications. */
function witnessAccess(
  name: string,
  { isFiltered, mayInsert, unable }: Awaited<ReturnType<PostgresWitness['access']>>,
): readonly Observation[] {
  const grant = (users: string): string => `GRANT INSERT ON ${name} TO ${users}; they also need USAGE on its schema.`
  const users = unable.join(', ')
  return [
    isFiltered
      ? error(
          'witnessUnusable',
          `Row-level security on ${name} may hide witness rows from this user, and missing rows are reported as lost commits.`,
          `ALTER TABLE ${name} DISABLE ROW LEVEL SECURITY;`,
        )
      : ok('witness', `Witness rows are on; their table ${name} exists.`),
    ...(mayInsert
      ? []
      : [
          ok(
            'witnessReadOnly',
            `This user may not insert into ${name}, which only applications need.`,
            `If applications connect as this user: ${grant('it')}`,
          ),
        ]),
    ...(unable.length === 0
      ? []
      : [
          warning(
            'witnessNotWritable',
            `These connected users may not insert into ${name}, so their transactions fail with witness rows: ${users}.`,
            `If they are applications: ${grant(users)}`,
          ),
        ]),
  ]
}
