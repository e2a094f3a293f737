import { describe } from 'vitest'
import type { LocalServer, LocalServerOptions, LocalServers } from '../../../src/demo/local-databases/index.ts'
import { tagsOf } from '../base/tags.ts'

/** One of the two products behind `concordat/mysql`, as its suites see it. */
export interface Product {
  readonly name: 'MariaDB' | 'MySQL'
  start(servers: LocalServers, options?: LocalServerOptions): Promise<LocalServer>
  /** Whether a prepared branch is free at once, or only when its session closes. */
  readonly detaches: boolean
}

export const PRODUCTS: readonly Product[] = [
  { name: 'MariaDB', start: (servers, options) => servers.startMariadb(options), detaches: false },
  { name: 'MySQL', start: (servers, options) => servers.startMysql(options), detaches: true },
]

/**
 * Runs a suite once for each product.
 *
 * @param quick the products that `npm test` tries
 */
export function eachProduct(
  suite: (product: Product) => void,
  quick: readonly Product['name'][] = ['MariaDB', 'MySQL'],
): void {
  for (const product of PRODUCTS) {
    describe(product.name, { tags: tagsOf(product.name, quick.includes(product.name)) }, () => suite(product))
  }
}
