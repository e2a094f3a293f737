// Generates one page of the API reference for each import path, from the doc comments in `src`.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import {
  Application,
  Comment,
  CommentTag,
  Converter,
  type ParameterReflection,
  type ProjectReflection,
  ReflectionKind,
  type TypeDocOptions,
} from 'typedoc'
import type { PluginOptions } from 'typedoc-plugin-markdown'
import { PAGES, root } from './places.ts'

const FOLDER = join(PAGES, 'reference/api')
const NAMES = readdirSync(join(root, 'src/exports')).map((file) => basename(file, '.ts'))

/** The import paths, and the names of their pages. `concordat` is first, because TypeDoc describes a name in the first module that has it. */
export const MODULES = [...new Set(['concordat', ...NAMES])].map((name) => ({
  name,
  importPath: name === 'concordat' ? name : `concordat/${name}`,
}))

export async function writeApiPages(): Promise<void> {
  const options: TypeDocOptions & PluginOptions = {
    plugin: ['typedoc-plugin-markdown'],
    entryPoints: MODULES.map(({ name }) => join(root, `src/exports/${name}.ts`)),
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
  }
  const application = await Application.bootstrapWithPlugins(options)
  application.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => groupErrors(project))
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

/** Moves the errors to the end of each page. */
function groupErrors(project: ProjectReflection): void {
  for (const type of project.getReflectionsByKind(ReflectionKind.Class)) {
    if (!type.name.endsWith('Error')) continue
    type.comment ??= new Comment()
    type.comment.blockTags.push(new CommentTag('@group', [{ kind: 'text', text: 'Errors' }]))
  }
}

/** Only the simulator passes these parameters. */
function hideSeams(project: ProjectReflection): void {
  for (const parameter of project.getReflectionsByKind(ReflectionKind.Parameter)) {
    if (String((parameter as ParameterReflection).type).includes('Seams')) project.removeReflection(parameter)
  }
}
