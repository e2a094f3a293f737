import { type Document, isAlias, isScalar, type LineCounter, parseDocument, visit, type YAMLError } from 'yaml'
import { ConfigError, toError, truncate } from '../../base/index.ts'

interface YamlProblem {
  readonly offset: number
  readonly message: string
}

const QUOTE = 'put the value in quotes'
const ADVICE: Partial<Record<YAMLError['code'], string>> = {
  TAB_AS_INDENT: 'indent with spaces, not with tabs',
  BAD_ALIAS: `if * or & is meant as a character, ${QUOTE}`,
}

/**
 * Parses a configuration file. Messages give the position but do not quote the line, which may contain a password.
 *
 * @param lines receives the offset of each line
 * @throws ConfigError for the first error
 */
export function parseYaml(name: string, text: string, lines: LineCounter): { document: Document; value: unknown } {
  let problem: YamlProblem | undefined
  try {
    const document = parseDocument(text, { lineCounter: lines, prettyErrors: false, logLevel: 'error' })
    problem = syntaxProblem(document) ?? structureProblem(document)
    if (problem === undefined) return { document, value: withNumbersAsText(document).toJS() }
  } catch (cause) {
    // The library throws when one of its limits is exceeded, for example by nested aliases.
    throw new ConfigError(`${name}: can't be read as YAML: ${toError(cause).message}`, { cause })
  }
  const { line, col } = lines.linePos(problem.offset)
  throw new ConfigError(`${name}:${line}:${col}: ${problem.message}${pastingHint(text, line)}`)
}

/** YAML reads `250.000` as 250 and `007` as 7. The schema knows where a number belongs, and converts the text there. */
function withNumbersAsText(document: Document): Document {
  visit(document, {
    Scalar: (_, scalar) => {
      if (typeof scalar.value === 'number') scalar.value = scalar.source
    },
  })
  return document
}

function syntaxProblem({ errors, warnings }: Document): YamlProblem | undefined {
  // For the library an unknown tag is only a warning, but the value would not be what its author meant.
  const error = errors[0] ?? warnings.find(({ code }) => code === 'TAG_RESOLVE_FAILED')
  if (error === undefined) return undefined
  const { code, pos } = error
  if (code === 'MULTIPLE_DOCS') return { offset: pos[0], message: 'a second document begins here; remove the ---' }
  if (code === 'TAG_RESOLVE_FAILED')
    return { offset: pos[0], message: `YAML takes ! for a tag, and there is no such tag; ${QUOTE}` }
  const message = truncate(error.message, 200)
  return { offset: pos[0], message: ADVICE[code] === undefined ? message : `${message}; ${ADVICE[code]}` }
}

/** Finds valid YAML that does not convert to a tree of plain values. */
function structureProblem(document: Document): YamlProblem | undefined {
  let problem: YamlProblem | undefined
  const found = (node: unknown, message: string): symbol => {
    problem = { offset: (node as { readonly range?: readonly number[] }).range?.[0] ?? 0, message }
    return visit.BREAK
  }
  visit(document, {
    Alias: (_, alias, ancestors) => {
      const target = alias.resolve(document)
      if (target === undefined)
        return found(alias, `YAML takes * for an alias, and there is no such anchor; ${QUOTE}, as in "*.example.com"`)
      return ancestors.includes(target) ? found(alias, 'this alias makes a value contain itself') : undefined
    },
    Pair: (_, { key }) =>
      key === null || isScalar(key) || isAlias(key)
        ? undefined
        : found(key, `a list or map can't be a key; if the brackets are meant as characters, ${QUOTE}`),
  })
  return problem
}

/** A hint for errors that come from copying a web page, which the library's message does not explain. */
function pastingHint(text: string, fromLine: number): string {
  if (/^```/m.test(text)) return '\nRemove the lines with ```, which belong to Markdown.'
  const odd = text.split('\n').findIndex((line, index) => index >= fromLine - 1 && line.includes('\u00a0'))
  if (odd === -1) return ''
  return `\nLine ${odd + 1} contains a no-break space, probably copied from a web page: replace it with an ordinary space.`
}
