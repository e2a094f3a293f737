// Runs a program of one CommonJS file with V8's code cache, which the first process leaves beside it.
// A coordinator then starts with half the CPU time. Node's own compile cache lacks the functions that are compiled on their first call.
const { readFileSync, renameSync, writeFileSync } = require('node:fs')
const { createRequire } = require('node:module')
const { dirname } = require('node:path')
const { Script } = require('node:vm')

process.argv.splice(1, 1)
const [, program] = process.argv
const cache = `${program}.cache`
const cachedData = cached()
const script = new Script(
  `(function (exports, require, module, __filename, __dirname) {${readFileSync(program, 'utf8')}\n})`,
  {
    filename: program,
    cachedData,
  },
)
if (cachedData === undefined || script.cachedDataRejected) {
  // By then it has compiled what a server needs.
  const timer = setTimeout(() => {
    writeFileSync(`${cache}.${process.pid}`, script.createCachedData())
    renameSync(`${cache}.${process.pid}`, cache)
  }, 2_000)
  timer.unref()
}
const module_ = { exports: {} }
script.runInThisContext()(module_.exports, createRequire(program), module_, program, dirname(program))

function cached() {
  try {
    return readFileSync(cache)
  } catch {
    return undefined
  }
}
