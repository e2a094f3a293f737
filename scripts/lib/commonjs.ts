// The package as CommonJS, in `dist/commonjs`, for tools that can't load ES modules through `require()`: Jest, and TypeScript with
// older settings. Node itself always takes the modules of `dist`, so a process has one copy.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { build } from 'esbuild'

const FOLDER = 'dist/commonjs'

/** Needs the declarations in `dist`. */
export async function buildCommonJs(root) {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const entries = Object.values(exports).flatMap((conditions) => conditions.require?.default ?? [])
  const modules = entries.map((entry) => `exports/${basename(entry, '.cjs')}.js`)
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
    // Jest has no import() either.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href" },
    logLevel: 'warning',
  })
  const types = new Set()
  for (const { types: path, default: module } of Object.values(exports)) if (module) addTypes(join(root, path), types)
  for (const path of readdirSync(join(root, 'dist'), { recursive: true })) {
    const file = join(root, 'dist', path)
    if (!path.endsWith('.d.ts')) continue
    // Types of an ES module can't be required, so CommonJS has its own.
    if (types.has(file)) copy(file, join(root, FOLDER, path))
    else rmSync(file)
  }
  writeFileSync(join(root, FOLDER, 'package.json'), '{ "type": "commonjs" }\n')
  for (const path of modules) {
    const all = `${'../'.repeat(path.split('/').length - 1)}all.js`
    write(join(root, FOLDER, path), `module.exports = require('${all}')[${JSON.stringify(path)}]()\n`)
  }
}

/** Adds a file of types and all that it imports: the others are those of programs, and no application can reach them. */
function addTypes(file, found) {
  if (found.has(file)) return
  found.add(file)
  // The examples in comments have imports too.
  const code = readFileSync(file, 'utf8').replace(/^\s*\*.*/gm, '')
  for (const [, path] of code.matchAll(/(?:from|import)\s*\(?\s*["'](\.[^"']+)\.[jt]s["']/g))
    addTypes(join(dirname(file), `${path}.d.ts`), found)
}

function copy(from, to) {
  write(to, readFileSync(from))
}

function write(file, content) {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, content)
}
