/** Bundles the source under `root`. @returns the files that went into the bundles */
export function buildBundles(root: string): Promise<string[]>
