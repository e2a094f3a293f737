// The ES modules that users import (`dist/exports`) and run (`bin`), and the chunks that they share (`bin/parts`).
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { build, type Metafile, type Plugin } from 'esbuild'

/** Each output is two folders deep, which `src/base/package-files.ts` relies on. */
const PROGRAMS = {
  'bin/cli/main': 'src/operator/cli/main.ts',
  'bin/gateway/worker': 'src/operator/gateway/worker.ts',
  'bin/metrics/worker': 'src/operator/metrics/worker.ts',
  'bin/demo/application': 'src/demo/application.ts',
  'bin/demo/cards': 'src/demo/cards.ts',
  'bin/demo/tickets': 'src/demo/tickets.ts',
  'bin/demo/insurance': 'src/demo/insurance.ts',
}

/** prom-client and the OTLP exporter need this optional peer also where the application has none, so they get their own copy. */
const ownTelemetry: Plugin = {
  name: 'own-telemetry',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^@opentelemetry\/api$/ }, ({ path, importer }) =>
      /prom-client|@opentelemetry/.test(importer) ? { path: createRequire(importer).resolve(path) } : undefined,
    ),
}

/** @returns the files that went into the bundles */
export async function buildBundles(root: string): Promise<string[]> {
  const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const exports = readdirSync(join(root, 'src/exports')).map((file) => [
    `dist/exports/${basename(file, '.ts')}`,
    `src/exports/${file}`,
  ])
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: { ...PROGRAMS, ...Object.fromEntries(exports) },
    outdir: '.',
    chunkNames: 'bin/parts/[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    // The application installs these, and may choose their versions.
    external: Object.keys({ ...dependencies, ...peerDependencies }).flatMap((name) => [name, `${name}/*`]),
    plugins: [ownTelemetry],
    // Bundled CommonJS packages require Node's own modules. `createRequire` would need `import.meta.url`, which is undefined once an
    // application has been bundled as CommonJS.
    banner: { js: 'const require = globalThis.process.getBuiltinModule' },
    metafile: true,
    write: false,
    logLevel: 'warning',
  })
  checkRequires(metafile)
  const names = chunkNames(metafile)
  const renamed = (text: string): string =>
    text.replace(/\b[\w.-]+-[A-Z0-9]{8}\.js/g, (name) => names.get(name) ?? name)
  for (const { path, text } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(join(dirname(path), renamed(basename(path))), withAsciiComments(requiringBuiltins(renamed(text))))
  }
  return Object.keys(metafile.inputs)
}

/** The `require` of the banner returns undefined for anything but Node's own modules. */
function checkRequires({ outputs }: Metafile): void {
  const foreign = Object.values(outputs)
    .flatMap(({ imports }) => imports)
    .find(({ kind, path }) => kind === 'require-call' && !isBuiltin(path))
  if (foreign !== undefined) throw new Error(`a bundled package requires ${foreign.path}, which is not bundled`)
}

/**
 * An `import` of one of Node's own modules evaluates all of its lazy exports, such as Web Crypto and the file streams, and `require` does
 * not.
 */
function requiringBuiltins(text: string): string {
  return text.replace(
    /^import (?:\* as )?(\w+|\{[^}]*\}) from ("node:[\w/]+");$/gm,
    (_, names: string, module: string) => `const ${names.replaceAll(' as ', ': ')} = require(${module});`,
  )
}

/** One other character in a file makes Node.js decode it slowly, and keep it with two bytes a character. esbuild escapes only the code. */
function withAsciiComments(text: string): string {
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  return text.replace(/^ *(?:\/\/|\/?\*).*/gm, (comment) => comment.replace(/[\u0080-\uffff]/g, escaped))
}

/** Names each chunk after the folder or package that contributes most to it, because stack traces show these names. */
function chunkNames({ outputs }: Metafile): Map<string, string> {
  const names = new Map<string, string>()
  for (const [path, { inputs }] of Object.entries(outputs)) {
    const hash = /^bin\/parts\/.*-(\w{8})\.js$/.exec(path)?.[1]
    if (hash === undefined) continue
    const bytes = new Map<string, number>()
    for (const [file, { bytesInOutput }] of Object.entries(inputs)) {
      bytes.set(originOf(file), (bytes.get(originOf(file)) ?? 0) + bytesInOutput)
    }
    const [largest] = [...bytes].sort((a, b) => b[1] - a[1])
    if (largest !== undefined) names.set(basename(path), `${largest[0].replaceAll('/', '-')}-${hash}.js`)
  }
  return names
}

function originOf(file: string): string {
  return /.*node_modules\/@?([^/]+)/.exec(file)?.[1] ?? dirname(file).split('/').slice(1, 3).join('/')
}
