import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { Frame } from '../model/pages.ts'

/** What the components need besides their data. */
export interface PageContext {
  readonly frame: Frame
  /** The relative URL of the console's home page, because the console may be served under any path. */
  readonly home: string
  readonly nowMs: number
}

export const Context = createContext<PageContext>(undefined as never)

export function usePage(): PageContext {
  return useContext(Context)
}

/** A path with a query. Parameters without a value are left out. */
export function withQuery(path: string, parameters: Readonly<Record<string, string | number | undefined>>): string {
  const given = Object.entries(parameters).flatMap(([key, value]) =>
    value === undefined ? [] : [[key, String(value)]],
  )
  return given.length === 0 ? path : `${path}?${new URLSearchParams(given)}`
}
