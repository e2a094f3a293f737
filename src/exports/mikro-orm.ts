/** `concordat/mikro-orm`: the database of a MikroORM instance as a participant. */
export { type MikroOrmInstance, type MikroOrmOptions, mikroOrm } from '../integrations/mikro-orm/index.ts'
