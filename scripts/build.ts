// `npm run build`: compiles `src` to `dist` and `bin`. It checks no types: `npm run verify` does. See docs/internals/build.md.
import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describeBundledPackages } from './lib/bundled-packages.ts'
import { buildBundles } from './lib/bundles.ts'
import { buildCommonJs } from './lib/commonjs.ts'
import { buildConsole } from './lib/console.ts'
import { root, run } from './lib/prepare.ts'

for (const folder of ['dist', 'bin']) rmSync(join(root, folder), { recursive: true, force: true })
const status = run(process.execPath, [
  join(root, 'node_modules/typescript-native/bin/tsc'),
  '-p',
  'tsconfig.build.json',
])
if (status !== 0) process.exit(status)

const [bundled, console] = await Promise.all([buildBundles(root), buildConsole(root), buildCommonJs(root)])
describeBundledPackages(root, [...bundled, ...console])
chmodSync(join(root, 'bin/cli/main.js'), 0o755)
writeFileSync(join(root, 'bin/.built'), '')
