import type { Performers } from '../performers.ts'
import { UNTESTED_MYSQL2, UNTESTED_PG } from './drivers.ts'
import { KNEX_WORK } from './knex.ts'
import { KYSELY_WORK } from './kysely.ts'
import { MISUSED_METHOD, NESTED_METHOD } from './methods.ts'
import { MIKRO_ORM_SETUP } from './mikro-orm.ts'
import { MONGODB_WORK, MONGOOSE_CLIENT } from './mongodb.ts'
import { MONGOOSE_SETUP, MONGOOSE_WORK } from './mongoose.ts'
import { PRISMA_SETUP, PRISMA_WORK } from './prisma.ts'
import type { LIBRARY_SCENARIOS } from './rules.ts'
import { SEQUELIZE_SETUP, SEQUELIZE_WORK } from './sequelize.ts'
import { TYPEORM_SETUP, TYPEORM_WORK } from './typeorm.ts'

export const LIBRARY_PERFORMERS: Performers<typeof LIBRARY_SCENARIOS> = {
  'untested-pg': UNTESTED_PG,
  'untested-mysql2': UNTESTED_MYSQL2,
  'typeorm-setup': TYPEORM_SETUP,
  'sequelize-setup': SEQUELIZE_SETUP,
  'mikro-orm-setup': MIKRO_ORM_SETUP,
  'mongoose-setup': MONGOOSE_SETUP,
  'prisma-setup': PRISMA_SETUP,
  'prisma-work': PRISMA_WORK,
  'typeorm-work': TYPEORM_WORK,
  'sequelize-work': SEQUELIZE_WORK,
  'knex-work': KNEX_WORK,
  'kysely-work': KYSELY_WORK,
  'mongoose-work': MONGOOSE_WORK,
  'mongodb-work': MONGODB_WORK,
  'mongoose-client': MONGOOSE_CLIENT,
  'nested-method': NESTED_METHOD,
  'misused-method': MISUSED_METHOD,
}
