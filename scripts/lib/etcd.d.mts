export function fetchedEtcd(): string | undefined
export function fetchEtcd(): void
