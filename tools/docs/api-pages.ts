// Generates one page of the API reference for each import path, from the doc comments in `src`.
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Application, Comment, CommentTag, Converter, ReflectionKind } from 'typedoc'
import { PAGES, root } from './places.ts'

const FOLDER = join(PAGES, 'reference/api')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** The import paths. `name` is that of the file in `src/exports`, and of the page. */
export const MODULES = Object.keys(exports)
  .filter((path) => !path.endsWith('.json'))
  .map((path) => ({ name: path === '.' ? 'concordat' : path.slice(2), importPath: `concordat${path.slice(1)}` }))

const sourceOf = (name) => join(root, `src/exports/${name}.ts`)

export async function writeApiPages() {
  const application = await Application.bootstrapWithPlugins({
    plugin: ['typedoc-plugin-markdown'],
    // TypeDoc describes a name in the first module that exports it, and `saga` has deprecated copies of the names in `testing`.
    entryPoints: [...new Set(['testing', ...MODULES.map(({ name }) => name)])].map(sourceOf),
    tsconfig: join(root, 'tsconfig.build.json'),
    out: FOLDER,
    readme: 'none',
    router: 'module',
    // `npm run verify` checks the types.
    skipErrorChecking: true,
    excludeInternal: true,
    excludeExternals: true,
    disableSources: true,
    groupOrder: ['Functions', 'Classes', '*', 'Errors', 'References'],
    sort: ['source-order'],
    validation: { notExported: false },
    logLevel: 'Warn',
    hidePageHeader: true,
    hideBreadcrumbs: true,
    // TypeDoc and VitePress number headings of the same name differently, so TypeDoc's links get anchors of their own.
    useHTMLAnchors: true,
    anchorPrefix: 'api-',
    useCodeBlocks: true,
    sanitizeComments: true,
    parametersFormat: 'table',
  })
  application.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => tidy(project))
  const project = await application.convert()
  if (project === undefined || application.logger.hasErrors()) throw new Error('TypeDoc failed; see its messages above')
  hideSeams(project)
  await application.generateOutputs(project)

  // docs/reference/api.md is the overview.
  rmSync(join(FOLDER, 'README.md'))
  for (const { name, importPath } of MODULES) {
    const page = join(FOLDER, `${name}.md`)
    const text = readFileSync(page, 'utf8')
      .replace(/^# .*/, `# ${importPath}`)
      // Comments escape decorators, which would otherwise begin a tag.
      .replace(/^( *)\\@/gm, '$1@')
    writeFileSync(page, `---\noutline: [2, 3]\n---\n\n${text}`)
  }
}

/** Removes what applications should not use, and moves the errors to the end of each page. */
function tidy(project) {
  for (const member of project.getReflectionsByKind(ReflectionKind.SomeMember)) {
    if (member.isDeprecated()) project.removeReflection(member)
  }
  for (const module of project.children) {
    const deprecated = deprecatedIn(module.name)
    for (const child of [...module.children]) {
      if (deprecated.includes(child.name) || child.isDeprecated()) project.removeReflection(child)
      else if (child.kindOf(ReflectionKind.Class) && child.name.endsWith('Error')) {
        child.comment ??= new Comment()
        child.comment.blockTags.push(new CommentTag('@group', [{ kind: 'text', text: 'Errors' }]))
      }
    }
  }
}

/** Only the simulator passes these parameters. */
function hideSeams(project) {
  for (const parameter of project.getReflectionsByKind(ReflectionKind.Parameter)) {
    if (String(parameter.type).includes('Seams')) project.removeReflection(parameter)
  }
}

/** Earlier names, and those that were exported by accident. The tag stands on the export, because the declaration itself is still in use. */
function deprecatedIn(name) {
  const marked = readFileSync(sourceOf(name), 'utf8').matchAll(/@deprecated.*\*\/\s*(?:type )?(?:\w+ as )?(\w+)/g)
  return [...marked].map(([, exported]) => exported)
}
