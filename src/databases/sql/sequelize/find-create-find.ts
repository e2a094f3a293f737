import { ambientTransaction } from '../context/context.ts'
import { interceptMethods } from '../orm-objects/intercept.ts'
import { NO_GUARD } from '../text/plain-reads.ts'

interface Sequelize {
  getDialect(): string
  getQueryInterface(): { readonly queryGenerator: object }
  transaction(options: object, work: (transaction: object) => unknown): Promise<unknown>
}

interface Options {
  readonly transaction?: object | null
  readonly logging?: unknown
  lock?: unknown
  /** Marks a `lock` that the application has not asked for. */
  concordatLocks?: true
  /** Marks the insert of a `findCreateFind`. */
  readonly concordatOnFailure?: () => void
}

/** `findCreateFind` catches the unique violation of its insert, which would abort a branch. It passes its options on to that insert. */
export function adaptFindCreateFind(Model: object): void {
  interceptMethods<{ readonly sequelize: Sequelize }>(Model, ['findCreateFind'], ({ sequelize }, call, [given]) => {
    const options: Options = {
      ...(given as object),
      concordatOnFailure() {
        // In InnoDB, only a locking read sees a row that is newer than the branch's snapshot.
        if (sequelize.getDialect() !== 'mysql' || options.lock) return
        options.lock = 'SHARE'
        options.concordatLocks = true
      },
    }
    return call([options])
  })
}

/** The lock of the second find guards nothing, so MariaDB may release it at XA PREPARE. */
export function markOwnLocks(participant: object): void {
  const { queryGenerator } = (participant as Sequelize).getQueryInterface()
  interceptMethods(queryGenerator, ['selectQuery'], (_, call, [, options]) =>
    (options as Options | undefined)?.concordatLocks ? String(call()).replace(/^SELECT/, `$& ${NO_GUARD}`) : call(),
  )
}

/** Only the statement gets a savepoint. One around `create` would block the queries of the model's hooks. */
export function isolateMarkedInserts(participant: object): void {
  const sequelize = participant as Sequelize
  interceptMethods(sequelize.getQueryInterface(), ['insert'], async (_, call, [instance, table, values, given]) => {
    const options = Object(given) as Options
    const { concordatOnFailure, logging } = options
    if (!concordatOnFailure || options.transaction || ambientTransaction() === undefined) return call()
    // A savepoint cannot have Sequelize's default isolation level.
    const settings = { isolationLevel: null, ...(logging !== undefined && { logging }) }
    try {
      return await sequelize.transaction(settings, (transaction) =>
        call([instance, table, values, { ...options, transaction }]),
      )
    } catch (error) {
      concordatOnFailure()
      throw error
    }
  })
}
