// The package as CommonJS, in `dist/commonjs`, for tools that can't load ES modules through `require()`: Jest, and TypeScript with
// older settings. Node itself always takes the modules of `dist`, so a process has one copy.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { build } from 'esbuild'

const FOLDER = 'dist/commonjs'

/** Needs the declarations in `dist`. */
export async function buildCommonJs(root: string): Promise<void> {
  const names = readdirSync(join(root, 'src/exports')).map((file) => basename(file, '.ts'))
  // The server needs the package's ES modules as worker threads.
  const modules = names.filter((name) => name !== 'server').map((name) => `exports/${name}.js`)
  // One file: Jest reads each module anew for each file of tests. What is required in a function is only run when it is called.
  await build({
    absWorkingDir: root,
    stdin: {
      contents: modules
        .map((path) => `exports[${JSON.stringify(path)}] = () => require('./${path.replace(/js$/, 'ts')}')`)
        .join('\n'),
      resolveDir: join(root, 'src'),
    },
    outfile: join(root, FOLDER, 'all.js'),
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    packages: 'external',
    // A third smaller. Functions keep their names for stack traces.
    minifyWhitespace: true,
    lineLimit: 160,
    // Jest has no import() either.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href" },
    logLevel: 'warning',
  })
  const types = new Set<string>()
  for (const name of names) addTypes(join(root, `dist/exports/${name}.d.ts`), types)
  for (const path of readdirSync(join(root, 'dist'), { recursive: true, encoding: 'utf8' })) {
    const file = join(root, 'dist', path)
    if (!path.endsWith('.d.ts')) continue
    // Types of an ES module can't be required, so CommonJS has its own.
    if (types.has(file)) write(join(root, FOLDER, path), readFileSync(file))
    else rmSync(file)
  }
  writeFileSync(join(root, FOLDER, 'package.json'), '{ "type": "commonjs" }\n')
  for (const path of modules)
    write(join(root, FOLDER, path), `module.exports = require('../all.js')[${JSON.stringify(path)}]()\n`)
}

/** Adds a file of types and all that it imports: the others are those of programs, and no application can reach them. */
function addTypes(file: string, found: Set<string>): void {
  if (found.has(file)) return
  found.add(file)
  // The examples in comments have imports too.
  const code = readFileSync(file, 'utf8').replace(/^\s*\*.*/gm, '')
  for (const [, path] of code.matchAll(/(?:from|import)\s*\(?\s*["'](\.[^"']+)\.[jt]s["']/g))
    addTypes(join(dirname(file), `${path}.d.ts`), found)
}

function write(file: string, content: string | Buffer): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, content)
}
