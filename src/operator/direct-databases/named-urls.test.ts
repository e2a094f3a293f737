import { expect, test } from 'vitest'
import { groupByServer, readNamedUrls } from './named-urls.ts'

const [FLIGHTS, HOTELS] = ['postgres://app:se=cret@127.0.0.1:1/flights', 'mysql://app:se,cret@127.0.0.1:2/hotels']
const named = (decideIn: string, ...resources: string[]) =>
  readNamedUrls([decideIn], resources).map(({ name, location }) => `${name} at ${location}`)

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

test('several databases decide, and --resources may name them', () => {
  const urls = readNamedUrls([`a=${FLIGHTS}`, HOTELS], [`b=${HOTELS}`, `c=${HOTELS}2`])
  expect(urls.map(({ name, isDeciding }) => `${name} ${isDeciding}`)).toEqual(['a true', 'b true', 'c false'])
})

test('databases share a server if their URLs lead to one address', () => {
  const urls = [
    'postgres://a@h:1/x',
    'postgres://a@h:2/x',
    'postgresql://b@h:1/y?ssl=1',
    'postgres://a@h:1/z?host=other',
  ]
  const groups = groupByServer(urls.map((url, at) => ({ url, at })))
  expect(groups.map((own) => own.map(({ at }) => at))).toEqual([[0, 2], [1], [3]])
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
  [`${FLIGHTS},${HOTELS}`, [], /give each with the application's name/],
  [`a=mongodb://app:secret@127.0.0.1:3/trips,b=${HOTELS}`, [], /can't be one of several/],
  [`a=${FLIGHTS},b=redis://app:secret@127.0.0.1:3`, [], /--decide-in number 2 is not a database URL/],
  [`a=${FLIGHTS}`, [`a=${HOTELS}`], /two databases are named "a"/],
  [`a=${FLIGHTS}`, [`b=${FLIGHTS}`], /has two names/],
])('%s with %j is refused without its password', (decideIn, resources, message) => {
  expect(() => readNamedUrls([decideIn], resources)).toThrow(message)
  expect(() => readNamedUrls([decideIn], resources)).not.toThrow(/cret/)
})
