import { expect, test } from 'vitest'
import { quiet, useApplication } from '../../../lab/support/saga/application.ts'
import { eachDriver } from '../../../lab/support/saga/ledgers.ts'
import { sendIn } from '../sql-tables/table-sessions.ts'
import { Sagas } from './index.ts'

const [name, long, end] = [
  'VARCHAR(110) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin',
  'MEDIUMTEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin',
  ') ENGINE=InnoDB',
]

/** The tables as release 0.3.0 made them. Its processes may still use them, so these statements never change. */
const OLDER: Readonly<Record<string, readonly string[]>> = {
  postgres: [
    `CREATE TABLE IF NOT EXISTS "concordat_saga" (
  name text COLLATE "C" NOT NULL,
  id text COLLATE "C" NOT NULL,
  state text COLLATE "C" NOT NULL,
  input text NOT NULL,
  result text,
  problem text,
  epoch integer NOT NULL,
  runner text COLLATE "C",
  begun_ms bigint NOT NULL,
  changed_ms bigint NOT NULL,
  PRIMARY KEY (name, id)
)`,
    `CREATE INDEX IF NOT EXISTS "concordat_saga_open" ON "concordat_saga" (state) WHERE state IN ('running', 'turning')`,
    `CREATE TABLE IF NOT EXISTS "concordat_saga_step" (
  name text COLLATE "C" NOT NULL,
  id text COLLATE "C" NOT NULL,
  step text COLLATE "C" NOT NULL,
  place integer NOT NULL,
  state text COLLATE "C" NOT NULL,
  has_undo smallint NOT NULL,
  result text NOT NULL,
  PRIMARY KEY (name, id, step)
)`,
    `CREATE TABLE IF NOT EXISTS "concordat_saga_runner" (
  id text COLLATE "C" NOT NULL PRIMARY KEY,
  seen_ms bigint NOT NULL
)`,
    `CREATE TABLE IF NOT EXISTS "concordat_saga_meta" (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL
)`,
    `INSERT INTO "concordat_saga_meta" (one, version) VALUES (1, 1) ON CONFLICT DO NOTHING`,
  ],
  mysql: [
    `CREATE TABLE IF NOT EXISTS \`concordat_saga\` (
  name ${name} NOT NULL,
  id ${name.replace('110', '200')} NOT NULL,
  state ${name} NOT NULL,
  input ${long} NOT NULL,
  result ${long},
  problem ${long},
  epoch integer NOT NULL,
  runner ${name},
  begun_ms bigint NOT NULL,
  changed_ms bigint NOT NULL,
  PRIMARY KEY (name, id), KEY by_state (state)
${end}`,
    `CREATE TABLE IF NOT EXISTS \`concordat_saga_step\` (
  name ${name} NOT NULL,
  id ${name.replace('110', '200')} NOT NULL,
  step ${name} NOT NULL,
  place integer NOT NULL,
  state ${name} NOT NULL,
  has_undo smallint NOT NULL,
  result ${long} NOT NULL,
  PRIMARY KEY (name, id, step)
${end}`,
    `CREATE TABLE IF NOT EXISTS \`concordat_saga_runner\` (
  id ${name} NOT NULL PRIMARY KEY,
  seen_ms bigint NOT NULL
${end}`,
    `CREATE TABLE IF NOT EXISTS \`concordat_saga_meta\` (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL
${end}`,
    'INSERT IGNORE INTO `concordat_saga_meta` (one, version) VALUES (1, 1)',
  ],
}

eachDriver()('the tables of release 0.3.0 over $driver', ({ open }) => {
  const application = useApplication(open)

  test('get what is missing, by the printed statements or by `create`, and their sagas go on', async () => {
    const { resource, add, remove } = application.ledger
    const send = sendIn(resource.kind, (resource as unknown as { readonly pool: unknown }).pool)
    for (const statement of OLDER[resource.kind]!) await send(statement)
    for (const [id, state, problem] of [
      ['open', 'running', null],
      ['stuck', 'stuck', 'the card was declined; but the seat is locked'],
    ] as const) {
      await send(
        `INSERT INTO concordat_saga VALUES ('trip', ?, ?, '"word"', ${state === 'stuck' ? "''" : 'NULL'}, ?, 3, 'dead', 0, 0)`,
        id,
        state,
        problem,
      )
      await send(`INSERT INTO concordat_saga_step VALUES ('trip', ?, 'seat', 1, 'done', 1, '7')`, id)
    }
    await add('word')

    const uncreating = new Sagas(application.concordat, { name: 'test', database: resource, logger: quiet })
    const error = await uncreating.start().catch((thrown: Error) => thrown)
    expect(error).toMatchObject({ code: 'SAGA_TABLES', message: expect.stringContaining(uncreating.schema) })
    for (const statement of OLDER[resource.kind]!) expect(uncreating.schema).toContain(`${statement};\n`)
    for (const statement of uncreating.schema.split(';\n').filter((text) => text !== '')) await send(statement)
    await uncreating.start()
    await uncreating.close()
    for (const table of ['event', 'override']) await send(`DROP TABLE concordat_saga_${table}`)

    const trips = application.start()
    const trip = trips.define('trip', async (saga, word: string) => {
      const seat = await saga.step('seat', () => 0, { compensate: () => remove(word) })
      await saga.sleep(1)
      return seat
    })
    await trips.start()
    expect(await trip.run('open', 'word')).toBe(7)
    expect(await trip.retry('stuck')).toBe(true)
    await expect(trip.run('stuck', 'word')).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect(await application.found('word')).toEqual([])
  })
})
