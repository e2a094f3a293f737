/** Limit of a value on the wire; it must fit in a frame, next to a page. */
export const VALUE_BYTES_MAX = 1024 * 1024

/** Approximate size of a page: the entry that exceeds it is the last one. */
export const PAGE_BYTES = 1024 * 1024
