export function packagesFolder(name: string): string
export function installedPackages(
  name: string,
  versions: Readonly<Record<string, string>>,
  env?: NodeJS.ProcessEnv,
): string
