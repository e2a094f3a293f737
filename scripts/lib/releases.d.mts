import type { Need } from './needs.mjs'

export const previousReleaseFolder: string
export const RELEASE_NEEDS: Readonly<Record<string, Need>>
