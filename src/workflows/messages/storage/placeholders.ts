/** `?, ?, ?` for three values. */
export function placeholders(values: readonly unknown[], each = '?', separator = ', '): string {
  return values.map(() => each).join(separator)
}
