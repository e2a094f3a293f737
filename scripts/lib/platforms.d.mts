export const WINE: {
  readonly loader: string
  readonly server: string
  readonly node: string
  /** A Windows installation to copy. */
  readonly prefix: string
  readonly env: Readonly<Record<string, string>>
}

export const ARM64: { readonly node: string; readonly libraries: string }
