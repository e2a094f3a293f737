export function stripped(file: string | URL): Promise<string>
