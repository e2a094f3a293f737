export function stripped(file: string | URL): Promise<string>
export function sourcesIn(folder: string): string[]
