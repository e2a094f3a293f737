// The gateway's console for browsers, in `bin/gateway`: one script, one style sheet, one icon.
import { build } from 'esbuild'

/** @returns the files that went into it */
export async function buildConsole(root: string): Promise<string[]> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [
      { in: 'src/operator/gateway/console/pages/browser.tsx', out: 'console' },
      { in: 'src/operator/gateway/console/pages/sign-in.ts', out: 'sign-in' },
      { in: 'src/operator/gateway/console/console.css', out: 'console' },
      { in: 'src/operator/gateway/console/icon.svg', out: 'icon' },
    ],
    outdir: 'bin/gateway',
    bundle: true,
    minify: true,
    format: 'esm',
    // All browsers of the last two years. `light-dark()` stays as it is written.
    target: ['chrome123', 'firefox120', 'safari17.5'],
    loader: { '.svg': 'copy' },
    metafile: true,
    logLevel: 'warning',
  })
  return Object.keys(metafile.inputs)
}
