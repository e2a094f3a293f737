/** Markup. Every other value that goes into a template is text, and is escaped. */
export class Html {
  readonly source: string

  constructor(source: string) {
    this.source = source
  }
}

export type Content = Html | string | number | false | undefined | readonly Content[]

export function html(parts: TemplateStringsArray, ...values: readonly Content[]): Html {
  return new Html(parts.reduce((all, part, at) => all + sourceOf(values[at - 1]) + part))
}

function sourceOf(content: Content): string {
  if (content instanceof Html) return content.source
  if (typeof content === 'object') return content.map(sourceOf).join('')
  if (content === false || content === undefined) return ''
  return String(content).replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)
}

/** A heading that begins with `#` marks a column of figures. */
export function table(headings: readonly string[], rows: readonly (readonly Content[])[]): Html {
  const align = (column: number) => headings[column]?.startsWith('#') && html` class="figure"`
  const head = headings.map((heading, column) => html`<th${align(column)}>${heading.replace(/^#/, '')}</th>`)
  const body = rows.map((row) => html`<tr>${row.map((cell, column) => html`<td${align(column)}>${cell}</td>`)}</tr>\n`)
  return html`<div class="wide"><table><thead><tr>${head}</tr></thead><tbody>${body}</tbody></table></div>`
}

export type Tone = 'good' | 'bad' | 'warn' | 'none'

export const badge = (tone: Tone, text: string): Html => html`<span class="badge ${tone}">${text}</span>`

export const count = (value: number): string => value.toLocaleString('en-US')

export const plural = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? '' : 's'}`

export function duration(ms: number): string {
  if (ms < 10) return `${ms.toFixed(1)} ms`
  if (ms < 1_000) return `${Math.round(ms)} ms`
  return ms < 120_000 ? `${(ms / 1_000).toFixed(1)} s` : `${(ms / 60_000).toFixed(1)} min`
}

/** Renders the code spans of Markdown, and leaves the text of its links. */
export function inlineMarkdown(text: string): Content {
  const parts = text.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1').split('`')
  return parts.map((part, at) => (at % 2 === 0 ? part : html`<code>${part}</code>`))
}
