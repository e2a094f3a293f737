// @module-tag search
// @module-tag slow
// @module-tag mysql
import { sqlDriverContract } from './sql-driver.contract.ts'

sqlDriverContract('MySQL')
