import { expect, test } from 'vitest'
import { readNamedUrls } from './named-urls.ts'

const [FLIGHTS, HOTELS] = ['postgres://app:se=cret@127.0.0.1:1/flights', 'mysql://app:se,cret@127.0.0.1:2/hotels']
const named = (decideIn: string, ...resources: string[]) =>
  readNamedUrls(decideIn, resources).map(({ name, location }) => `${name} at ${location}`)

test('a database has the given name, or else its location', () => {
  expect(named(FLIGHTS, `hotels=${HOTELS}`)).toEqual([
    '127.0.0.1:1/flights at 127.0.0.1:1/flights',
    'hotels at 127.0.0.1:2/hotels',
  ])
})

test('a list is split, and may repeat the deciding database', () => {
  expect(named(FLIGHTS, `hotels=${HOTELS}, flights=${FLIGHTS}`)).toEqual([
    'flights at 127.0.0.1:1/flights',
    'hotels at 127.0.0.1:2/hotels',
  ])
})

test('a MongoDB may have several hosts', () => {
  expect(named('mongodb://app:secret@127.0.0.1:3,127.0.0.1:4/trips?replicaSet=a', HOTELS)[0]).toBe(
    '127.0.0.1:3,127.0.0.1:4/trips at 127.0.0.1:3,127.0.0.1:4/trips',
  )
})

test.each([
  ['mongodb://app:se@cret@127.0.0.1/trips', [], /--decide-in is not a valid MongoDB URL/],
  ['mongodb://app:se/cret@127.0.0.1/trips', [], /--decide-in is not a valid MongoDB URL/],
  ['mongodb://app:cret?x@127.0.0.1/trips', [], /--decide-in is not a valid MongoDB URL/],
  [FLIGHTS, ['cars=mongodb://app:secret@127.0.0.1:3,127.0.0.1:4/cars'], /"cars" is a MongoDB, .* only be the deciding/],
  [FLIGHTS, [HOTELS, 'app:secret@127.0.0.1/cars'], /--resources number 2 is not a database URL/],
  ['', [], /--decide-in is not a database URL/],
  [`${FLIGHTS},${HOTELS}`, [], /takes one database/],
  [`a=${FLIGHTS}`, [`a=${HOTELS}`], /two databases are named "a"/],
  [`a=${FLIGHTS}`, [`b=${FLIGHTS}`], /has two names/],
])('%s with %j is refused without its password', (decideIn, resources, message) => {
  expect(() => readNamedUrls(decideIn, resources)).toThrow(message)
  expect(() => readNamedUrls(decideIn, resources)).not.toThrow(/cret/)
})
