import { readdirSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Node, Program, Symbol as TsSymbol } from 'typescript'
import { beforeAll, describe, expect, test } from 'vitest'
import { root } from '../support/program.support.ts'

/** What examples may use without declaring it (see docs/reference/api.md), and the application modules that they import. */
const SURROUNDINGS: Readonly<Record<string, string>> = {
  'globals.d.ts': `
    declare const concordat: import('concordat').Concordat
    declare const flights: import('concordat/postgres').PostgresDatabase<import('pg').Pool>
    declare const hotels: import('concordat/mysql').MysqlDatabase<import('mysql2/promise').Pool>`,
  'payments.ts': `
    export declare const reserve: (gid: string) => Promise<void>, book: typeof reserve, release: typeof reserve
    export declare const charge: (guest: string, key: string) => Promise<void>, refund: (key: string) => Promise<void>`,
  'broker.ts': `export declare function sendToBroker(messages: readonly { topic: string }[]): Promise<void>`,
  'trips.ts': `export declare const bookTrip: import('concordat/saga').SagaDefinition<{ guest: string; seat: number }, void>`,
}

const ENTRIES = readdirSync(join(root, 'src/exports')).map((file) => join(root, 'src/exports', file))

describe('the doc comments of the public API', { tags: ['slow'] }, () => {
  let ts: typeof import('typescript')
  let sources: Program
  let api: readonly TsSymbol[]
  /** Those that are not exported only as types. */
  let values: readonly TsSymbol[]

  beforeAll(async () => {
    ts = (await import('typescript')).default
    sources = compile({})
    const checker = sources.getTypeChecker()
    const exported = ENTRIES.flatMap((entry) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(sources.getSourceFile(entry)!)!),
    )
    api = [...new Set(exported.map((alias) => checker.getAliasedSymbol(alias)))]
    values = exported
      .filter(({ declarations }) => !ts.isTypeOnlyImportOrExportDeclaration(declarations![0]!))
      .map((alias) => checker.getAliasedSymbol(alias))
  })

  /** The sources, and `files` as if they were in a folder of this package. Those import the built declarations, as users do. */
  function compile(files: Readonly<Record<string, string>>): Program {
    const options = {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      experimentalDecorators: true,
      allowImportingTsExtensions: true,
      types: ['node'],
      target: ts.ScriptTarget.ESNext,
      module: ts.ModuleKind.NodeNext,
      moduleDetection: ts.ModuleDetectionKind.Force,
    }
    const virtual = new Map(Object.entries(files).map(([name, text]) => [join(root, 'test', name), text]))
    const host = ts.createCompilerHost(options, true)
    host.readFile = (path) => virtual.get(path) ?? ts.sys.readFile(path)
    host.fileExists = (path) => virtual.has(path) || ts.sys.fileExists(path)
    return ts.createProgram(virtual.size > 0 ? [...virtual.keys()] : ENTRIES, options, host)
  }

  function examplesOf(node: Node): string[] {
    const tags = ts.getJSDocTags(node).filter(({ tagName }) => tagName.text === 'example')
    return tags.map(({ comment }) => ts.getTextOfJSDocComment(comment)!.replaceAll('\\@', '@'))
  }

  /** The examples of a declaration and of its members. */
  function examplesIn(node: Node): string[] {
    const members = ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node) ? node.members : []
    return [node, ...members].flatMap(examplesOf)
  }

  test('have an example on each function, and on each class that an application creates', () => {
    // The example of such a class is that of its function.
    const isCreatedByFunction = (node: Node) => /\b(Created|Made) by\b/.test(node.getFullText())
    const main = values.filter(
      ({ name, flags, declarations }) =>
        flags & (ts.SymbolFlags.Function | ts.SymbolFlags.Class) &&
        !name.endsWith('Error') &&
        !(flags & ts.SymbolFlags.Class && declarations!.some(isCreatedByFunction)),
    )
    expect(main.length).toBeGreaterThan(20)
    expect(
      main.filter(({ declarations }) => !declarations!.flatMap(examplesOf).length).map(({ name }) => name),
    ).toEqual([])
  })

  test('describe one thing under each name, whatever the import path', () => {
    const names = api.map(({ name }) => name)
    expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([])
  })

  test('have examples that compile', () => {
    const examples = api.flatMap(({ name, declarations }) =>
      declarations!.flatMap(examplesIn).map((code, at) => [`${name}-${at + 1}.ts`, code]),
    )
    expect(examples.length).toBeGreaterThan(30)
    const program = compile({ ...SURROUNDINGS, ...Object.fromEntries(examples) })
    const problems = program
      .getRootFileNames()
      .map((name) => program.getSourceFile(name)!)
      .flatMap((file) => [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)])
      .map(
        ({ file, messageText }) =>
          `${relative(root, file!.fileName)}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`,
      )
    expect(problems).toEqual([])
  })
})
