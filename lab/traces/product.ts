// The production code that scenarios run. A mutant is a bundle of this file.
export { Concordat } from '../../src/client/index.ts'
export { mysql } from '../../src/databases/mysql/index.ts'
export { postgres } from '../../src/databases/postgres/index.ts'
