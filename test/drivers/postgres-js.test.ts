// @module-tag search
// @module-tag slow
import { sqlDriverContract } from './sql-driver.contract.ts'

sqlDriverContract('postgres.js')
