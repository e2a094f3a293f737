import { expect, test } from 'vitest'
import { POSTGRES_STATEMENTS } from './statement-rules.ts'

test.each([
  'LOCK seats',
  'select 1; /* next */ lock table seats',
  "do $$ begin execute 'notify jobs'; end $$",
  'select pg_try_advisory_xact_lock_shared (1)',
  `select "pg_notify"/* one */('jobs', '')`,
  'select notify_workers()',
  'with free as (select id from seats for no key update) select * from free',
])('%j may lock or notify', (text) => {
  expect(POSTGRES_STATEMENTS.binding!.test(text)).toBe(true)
})

test.each([
  'select notify_email, "notify" from users',
  "\nSELECT id FROM products WHERE name = 'door lock';\n",
  'with open as (select * from advisory_notes) select count(*) from open',
])('%j only reads', (text) => {
  expect(POSTGRES_STATEMENTS.binding!.test(text)).toBe(false)
})
