import { createRequire } from 'node:module'
import type * as Rxjs from 'rxjs'

const load = createRequire(import.meta.url)

/** Loaded on first use, because it has hundreds of modules and most workers need none of them. */
export const rxjs = (): typeof Rxjs => load('rxjs')
