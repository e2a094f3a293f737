import type { Gid } from '../../base/index.ts'
import type { MysqlPool, MysqlPooledSession, MysqlSession } from '../mysql/index.ts'
import { errnoOf, isMariadb, MYSQL_ERRORS, mysqlDriver, provesNoCommit } from '../mysql/index.ts'
import { BranchEscapedError, type Syntax } from '../sql/index.ts'
import type { LocalDriver, LocalSession, Rows } from './local-database.ts'

/** Lock wait timeout, deadlock, NOWAIT, and MariaDB's statement timeout. */
const CONFLICTS = new Set([1205, 1213, 3572, 1969])
const SAVEPOINT_UNKNOWN = 1305
const SAVEPOINT = 'concordat_begin'

/** The statements that commit implicitly. */
const REFUSED_STATEMENTS = new RegExp(
  `^(${[
    String.raw`(?:create|drop)(?=\s)(?!\s+(?:(?:or\s+replace\s+)?temporary|prepare))|alter|truncate|rename|grant|revoke`,
    String.raw`(?:un)?lock\s+tables?|flush|optimize|repair|check|analyze(?=\s+(?:\w+\s+)?tables?\b)`,
    String.raw`set\s+(?:(?:session|local)\s+|@@(?:session\.|local\.)?)?autocommit`,
  ].join('|')})\\b`,
  'i',
)

/** Local transactions over a mysql2 pool. @throws DriverMissingError */
export function mysqlLocalDriver<Pool extends MysqlPool>(pool: Pool): LocalDriver<MysqlSession<Pool>> {
  const driver = mysqlDriver<MysqlSession<Pool>>(pool)
  let limits: readonly string[] | undefined
  return {
    kind: 'mysql',
    errors: MYSQL_ERRORS,
    rules: { refused: REFUSED_STATEMENTS },
    acquire: async () => {
      const held = await driver.acquire()
      limits ??= await knownLimits(held).catch((error: unknown) => {
        held.discard()
        throw error
      })
      return new MysqlLocalSession(held, limits)
    },
    isConflict: (error) => CONFLICTS.has(errnoOf(error) ?? 0),
  }
}

/**
 * COMMIT, and every statement that commits implicitly, removes savepoints. So a savepoint shows at the end whether this
 * is still the same transaction.
 */
class MysqlLocalSession<Client> implements LocalSession<Client> {
  readonly held: MysqlPooledSession<Client>
  readonly #limits: readonly string[]

  constructor(held: MysqlPooledSession<Client>, limits: readonly string[]) {
    this.held = held
    this.#limits = limits
  }

  get syntax(): Syntax {
    return this.held.syntax
  }

  async begin(_gid: Gid, limitMs: number): Promise<void> {
    await this.held.refreshSurvey()
    const seconds = Math.max(1, Math.ceil(limitMs / 1_000))
    const limit = (name: string): string => `@concordat_${name} = @@SESSION.${name}, SESSION ${name} = ${seconds}`
    await this.held.run(`SET ${this.#limits.map(limit).join(', ')}`)
    // REPEATABLE READ would lock the gaps between rows, and the newest rows of all branches are neighbours.
    await this.held.run('SET TRANSACTION ISOLATION LEVEL READ COMMITTED')
    await this.held.run('START TRANSACTION')
    await this.held.run(`SAVEPOINT ${SAVEPOINT}`)
  }

  run(sql: string): Promise<Rows> {
    return this.held.run(sql)
  }

  async commit(gid: Gid, last: string | undefined): Promise<void> {
    try {
      await this.held.run(`RELEASE SAVEPOINT ${SAVEPOINT}`)
    } catch (error) {
      if (errnoOf(error) === SAVEPOINT_UNKNOWN) throw new BranchEscapedError(gid, { cause: error })
      throw error
    }
    if (last !== undefined) await this.held.run(last)
    await this.#commit()
    await this.#restore()
  }

  /**
   * An error that may follow a partial commit counts as an unknown outcome. The caller then checks under the row lock.
   */
  async #commit(): Promise<void> {
    try {
      await this.held.run('COMMIT')
    } catch (cause) {
      throw provesNoCommit(cause) ? cause : new Error('it is not known whether COMMIT was carried out', { cause })
    }
  }

  async rollBack(): Promise<void> {
    // A KILL that is under way could stop the rollback, or the checks that follow it.
    await this.held.interruption
    await this.held.run('ROLLBACK')
    await this.#restore()
  }

  mayHideEscape(): Promise<boolean> {
    return this.held.mayHideEscape()
  }

  /** Restores the session's timeouts, because it belongs to the application's pool. */
  async #restore(): Promise<void> {
    const sets = this.#limits.map((name) => `SESSION ${name} = @concordat_${name}`)
    await this.held.run(`SET ${sets.join(', ')}`)
  }
}

/** The timeout settings of this server. The second makes a frozen process release its locks. */
async function knownLimits(held: MysqlPooledSession<unknown>): Promise<readonly string[]> {
  return ['innodb_lock_wait_timeout', (await isMariadb(held.run)) ? 'idle_transaction_timeout' : 'wait_timeout']
}
