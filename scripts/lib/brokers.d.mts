export const BROKER_CLIENTS: Readonly<Record<string, string>>
