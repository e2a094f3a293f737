import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { PAGES, SITE } from '../places.ts'
import { sidebar } from '../sidebar.ts'

/** Makes VitePress read the Markdown as GitHub does. */
function likeGitHub({ renderer: { rules } }) {
  const { fence, code_inline: inline } = rules
  rules.fence = (tokens, at, ...rest) =>
    tokens[at].info.trim() === 'mermaid'
      ? `<MermaidDiagram source="${encodeURIComponent(tokens[at].content)}" />`
      : fence(tokens, at, ...rest)
  // Vue would evaluate double braces.
  rules.code_inline = (...args) => inline(...args).replace('<code', '<code v-pre')
}

export default defineConfig({
  title: 'Concordat',
  description: 'A distributed transaction coordinator for Node.js',
  // Without an icon, browsers request one that does not exist.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  srcDir: PAGES,
  outDir: SITE,
  // `dead-links.ts` checks them more thoroughly.
  ignoreDeadLinks: true,
  // Otherwise each page holds a copy of the sidebar's data.
  metaChunk: true,
  markdown: { anchor: { slugify: slug }, attrs: { disable: true }, config: likeGitHub },
  themeConfig: {
    nav: [
      { text: 'Getting started', link: '/start' },
      { text: 'API', link: '/reference/api' },
      { text: 'Changelog', link: '/repository/CHANGELOG' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true } },
  },
  // Mermaid and the search index are large, and are loaded only when they are used.
  vite: { build: { chunkSizeWarningLimit: 4_000 } },
})
