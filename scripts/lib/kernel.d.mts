export const SHUTDOWN: string
