export { type MikroOrmInstance, type MikroOrmOptions, mikroOrm } from './mikro-orm.ts'
