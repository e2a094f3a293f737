/** The batches that are in etcd now, with their sizes, which determine when a snapshot is due. */
export class LiveBatches {
  #batches: { readonly lastIndex: number; readonly bytes: number }[] = []
  #bytes = 0

  get count(): number {
    return this.#batches.length
  }

  get bytes(): number {
    return this.#bytes
  }

  add(lastIndex: number, bytes: number): void {
    this.#batches.push({ lastIndex, bytes })
    this.#bytes += bytes
  }

  /** The batches up to this entry were deleted. */
  dropUpTo(index: number): void {
    const first = this.#batches.findIndex(({ lastIndex }) => lastIndex > index)
    const dropped = this.#batches.splice(0, first === -1 ? this.#batches.length : first)
    for (const { bytes } of dropped) this.#bytes -= bytes
  }
}
