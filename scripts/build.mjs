// `npm run build`: compiles `src` to `dist`, what applications import, and joins the programs' modules to `bin`.
// It checks no types: `npm run verify` does.
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { build } from 'esbuild'
import { buildCommonJs } from './lib/commonjs.mjs'
import { buildConsole } from './lib/console.mjs'
import { writeLicenses } from './lib/licenses.mjs'
import { root, run } from './lib/prepare.mjs'

rmSync(join(root, 'dist'), { recursive: true, force: true })
const status = run(process.execPath, [
  join(root, 'node_modules/typescript-native/bin/tsc'),
  '-p',
  'tsconfig.build.json',
])
if (status !== 0) process.exit(status)

rmSync(join(root, 'bin'), { recursive: true, force: true })
await buildCommonJs(root)
// Node takes longer to find and link 150 modules than to run them: joined with the packages that they need, a process starts with a
// third of the work. Programs and what applications import share their parts. Folders are named as in `dist`, so that what a module finds
// by its own place it finds here too.
const programs = [
  'operator/cli/main',
  'demo/application',
  'demo/cards',
  'demo/tickets',
  'demo/insurance',
  'operator/gateway/worker',
  'operator/metrics/worker',
]
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const entries = readdirSync(join(root, 'src/exports')).map((file) => `exports/${file.replace(/\.ts$/, '')}`)
// prom-client and the OTLP exporter need this optional peer also where the application has none, so they get a copy of their own.
const ownTelemetry = {
  name: 'own-telemetry',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^@opentelemetry\/api$/ }, ({ path, importer }) =>
      /prom-client|@opentelemetry/.test(importer) ? { path: createRequire(importer).resolve(path) } : undefined,
    ),
}
const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: [
    ...programs.map((name) => ({ in: `dist/${name}.js`, out: `bin/${name.replace('operator/', '')}` })),
    ...entries.map((name) => ({ in: `dist/${name}.js`, out: `dist/${name}` })),
  ],
  outdir: '.',
  allowOverwrite: true,
  chunkNames: 'bin/parts/[name]-[hash]',
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node20.19',
  // Drivers and the store's engine are the application's own, in its versions.
  external: Object.keys(manifest.peerDependencies).flatMap((name) => [name, `${name}/*`]),
  plugins: [ownTelemetry],
  // Packages that are CommonJS inside ask for Node's own modules with it.
  banner: {
    js: "import { createRequire as makeRequire } from 'node:module'\nconst require = makeRequire(import.meta.url)",
  },
  minifyWhitespace: true,
  lineLimit: 160,
  metafile: true,
  logLevel: 'warning',
})
const console = await buildConsole(root)
writeLicenses(root, [...Object.keys(metafile.inputs), ...console])
chmodSync(join(root, 'bin/cli/main.js'), 0o755)
writeFileSync(join(root, 'bin/.built'), '')
