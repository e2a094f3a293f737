export function fetchedMongodb(): string | undefined
export function ensureMongodb(): void
