import type { OrmName, Stack } from '../../matrix.ts'
import { isMysql2, isPg, type Rule } from '../rule.ts'

const uses =
  (name: OrmName) =>
  ({ orm }: Stack): boolean =>
    orm === name
const hasSql = ({ server }: Stack): boolean => server !== 'mongodb'
const isMongodb = ({ server, orm }: Stack): boolean => server === 'mongodb' && orm === 'no-orm'

export const LIBRARY_SCENARIOS = {
  /** A driver lacks the private member that a protection needs. */
  'untested-pg': { isRequest: true, isPossible: isPg, forms: ['parser'] },
  'untested-mysql2': { isRequest: true, isPossible: isMysql2, forms: ['parser'] },
  /** A second instance of an ORM becomes a participant. Most of these are of an untested release. */
  'typeorm-setup': { isRequest: true, isPossible: uses('typeorm'), forms: ['runner', 'transactional', 'shutdown'] },
  'sequelize-setup': { isRequest: true, isPossible: uses('sequelize'), forms: ['instance', 'transaction'] },
  'mikro-orm-setup': {
    isRequest: true,
    isPossible: uses('mikro-orm'),
    forms: ['version', 'entity', 'context'],
  },
  'mongoose-setup': { isRequest: true, isPossible: uses('mongoose'), forms: ['document', 'opening'] },
  /** A client without `protectPrisma()` shares an adapter or a pool with a protected one. */
  'prisma-setup': { isRequest: true, isPossible: uses('prisma'), forms: ['adapter', 'pool'] },
  'prisma-work': { isRequest: false, isPossible: uses('prisma'), forms: ['maxWait'] },
  'typeorm-work': { isRequest: false, isPossible: uses('typeorm'), forms: ['finder', 'saves'] },
  'sequelize-work': { isRequest: false, isPossible: uses('sequelize'), forms: ['findOrCreate', 'nested'] },
  'knex-work': { isRequest: true, isPossible: uses('knex'), forms: ['left-stream'] },
  'kysely-work': { isRequest: false, isPossible: uses('kysely'), forms: ['onCreateConnection'] },
  'mongoose-work': { isRequest: true, isPossible: uses('mongoose'), forms: ['unmarked'] },
  'mongodb-work': { isRequest: true, isPossible: isMongodb, forms: ['parallel'] },
  /** Only the client is a participant. Mongoose must use the same copy of the driver. */
  'mongoose-client': {
    isRequest: true,
    isPossible: ({ driver, orm }) => driver === 'mongoose-driver' && orm === 'no-orm',
    forms: ['aborted', 'retried'],
  },
  /** A nested method of NestJS meets the application's own transactions and savepoints. */
  'nested-method': {
    isRequest: false,
    isPossible: hasSql,
    forms: ['beside', 'hook-inside', 'hook-around', 'lost-savepoint'],
  },
  /** A method of NestJS that should begin a transaction, but cannot do its work in one. */
  'misused-method': { isRequest: true, isPossible: isPg, forms: ['observable', 'uninjected'] },
} as const satisfies Record<string, Rule>
