import { describe } from 'vitest'
import {
  findMariadb,
  findMysql,
  type LocalServer,
  type LocalServerOptions,
  type LocalServers,
  MARIADB_INSTALL_HINT,
  MYSQL_INSTALL_HINT,
} from '../../../src/demo/local-databases/index.ts'
import { isLongRun } from '../base/extent.ts'

/** One of the two products behind `concordat/mysql`, as its suites see it. */
export interface Product {
  readonly name: 'MariaDB' | 'MySQL'
  /** For a suite: says how to get the product when it is not here. */
  readonly title: string
  readonly isHere: boolean
  start(servers: LocalServers, options?: LocalServerOptions): Promise<LocalServer>
  /** Whether a prepared branch is free at once, or only when its session closes. */
  readonly detaches: boolean
}

function product(
  name: Product['name'],
  found: string | object | undefined,
  hint: string,
  more: Pick<Product, 'start' | 'detaches'>,
): Product {
  const isHere = found !== undefined
  return { name, isHere, title: isHere ? name : `${name} (skipped: run "${hint}")`, ...more }
}

/** Both products, whether they are on this machine or not. */
export const PRODUCTS: readonly Product[] = [
  product('MariaDB', findMariadb(), MARIADB_INSTALL_HINT, {
    start: (servers, options) => servers.startMariadb(options),
    detaches: false,
  }),
  product('MySQL', findMysql(), MYSQL_INSTALL_HINT, {
    start: (servers, options) => servers.startMysql(options),
    detaches: true,
  }),
]

/**
 * Runs a suite once for each product; for one that is not on this machine it is skipped, and says how to get it.
 *
 * @param quick the products that `npm test` tries; the long run tries both
 */
export function eachProduct(
  suite: (product: Product) => void,
  quick: readonly Product['name'][] = ['MariaDB', 'MySQL'],
): void {
  const tried = PRODUCTS.filter(({ name }) => isLongRun || quick.includes(name))
  for (const product of tried) describe.skipIf(!product.isHere)(product.title, () => suite(product))
}
