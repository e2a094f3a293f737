import { expect, test } from 'vitest'
import { parseAddress } from '../../base/index.ts'
import { parseEndpoint } from './parse-endpoint.ts'

test.each(['db-1.internal:7400', '10.0.0.1:7400', '[::1]:7400', '[::ffff:10.0.0.1]:7400'])(
  'a coordinator accepts the address %s, as an application does',
  (text) => {
    expect(parseEndpoint(text)).toEqual(parseAddress(text))
  },
)
