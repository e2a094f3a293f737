import { expect, test } from 'vitest'
import { silentLogger } from '../../base/index.ts'
import { UnconfiguredDatabases } from './unconfigured-databases.ts'

test('each database that the coordinators do not know is named once, with those that they know and what to do', () => {
  const lines: string[] = []
  const logger = { ...silentLogger, warn: (_: object, message: string) => void lines.push(message) }
  const unconfigured = new UnconfiguredDatabases(logger, 'Add it.')
  unconfigured.warnAbout(['hotel'], ['flights', 'hotels'])
  unconfigured.warnAbout(['hotel', 'cars'], [])
  expect(lines).toHaveLength(2)
  expect(lines[0]).toMatch(/"hotel".*flights, hotels.*Add it\.$/)
  expect(lines[1]).toMatch(/"cars".*none/)
})

test('an application without a logger is warned by its process', async () => {
  const warned = new Promise<Error>((resolve) => process.once('warning', resolve))
  new UnconfiguredDatabases(silentLogger, 'Add it.').warnAbout(['hotel'], [])
  expect(await warned).toMatchObject({ name: 'ConcordatWarning', message: expect.stringContaining('"hotel"') })
})
