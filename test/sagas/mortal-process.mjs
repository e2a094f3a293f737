// The databases of a process that tests kill. HOTELS adds a second one.
// DIES names the statement of a step at which it kills itself, such as "after COMMIT": when the database has done it.
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const { FLIGHTS, HOTELS, DATA, DIES = '' } = process.env
const [when, ...words] = DIES.split(' ')
const fatal = words.join(' ')

class MortalClient extends pg.Client {
  #works = false

  query(...given) {
    const text = String(given[0]?.text ?? given[0])
    this.#works ||= text.includes('insert into booked')
    const isFatal = fatal !== '' && text.includes(fatal) && (this.#works || fatal === 'COMMIT PREPARED')
    if (!isFatal) return super.query(...given)
    const die = () => process.kill(process.pid, 'SIGKILL')
    if (when === 'before') return die()
    const last = given.at(-1)
    if (typeof last === 'function') return super.query(...given.slice(0, -1), die)
    return super.query(...given).then(die)
  }
}

const open = async (connectionString, name) => {
  const pool = new pg.Pool({ connectionString, Client: MortalClient })
  pool.on('error', () => {})
  const database = postgres(pool, { name })
  await database.query('create table if not exists booked (what text)')
  return database
}
export const flights = await open(FLIGHTS, 'flights')
const hotels = HOTELS === undefined ? undefined : await open(HOTELS, 'hotels')
export const resources = [flights, hotels].filter((database) => database !== undefined)
export const concordat = await Concordat.embedded({ dataDir: DATA, resources })
