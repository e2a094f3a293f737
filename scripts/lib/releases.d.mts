import type { Need } from './needs.mjs'

export const PREVIOUS_RELEASE: string
export const previousReleaseFolder: string
export const RELEASE_NEEDS: Readonly<Record<string, Need>>
export const PACKAGE_FILES: readonly string[]
