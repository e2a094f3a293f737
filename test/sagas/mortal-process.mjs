// The databases of a process that tests kill. HOTELS adds a second one.
// DIES names the statement of a step at which it kills itself, such as "after COMMIT": when the database has done it.
import { createHash } from 'node:crypto'
import { Socket } from 'node:net'
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const { FLIGHTS, HOTELS, DATA, DIES = '' } = process.env
const [when, ...words] = DIES.split(' ')
const fatal = words.join(' ')

/** A session that has sent a statement before may send only the name under which it has prepared it. */
const spellings = [fatal, `concordat_${createHash('sha256').update(fatal).digest('hex').slice(0, 16)}`]
const die = () => process.kill(process.pid, 'SIGKILL')

/** Watches the socket, because Concordat's own statements do not pass through `query`. */
class MortalSocket extends Socket {
  #works = fatal === 'COMMIT PREPARED'

  _write(bytes, ...rest) {
    this.#watch(bytes)
    super._write(bytes, ...rest)
  }

  _writev(chunks, done) {
    for (const { chunk } of chunks) this.#watch(chunk)
    super._writev(chunks, done)
  }

  #watch(bytes) {
    if (this.#works && spellings.some((text) => bytes.includes(text))) {
      if (when === 'before') die()
      this.prependListener('data', die)
    }
    this.#works ||= bytes.includes('insert into booked')
  }
}

const open = async (connectionString, name) => {
  const pool = new pg.Pool({ connectionString, ...(fatal !== '' && { stream: () => new MortalSocket() }) })
  pool.on('error', () => {})
  const database = postgres(pool, { name })
  await database.query('create table if not exists booked (what text)')
  return database
}
export const flights = await open(FLIGHTS, 'flights')
const hotels = HOTELS === undefined ? undefined : await open(HOTELS, 'hotels')
export const resources = [flights, hotels].filter((database) => database !== undefined)
export const concordat = await Concordat.embedded({ data: DATA, resources })
