import { useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, watch } from 'vue'
import './style.css'

let diagrams = 0

/** Draws a `mermaid` code block in the browser, and again when the reader switches between light and dark. */
const MermaidDiagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData()
    const drawn = ref({ innerHTML: '' })
    async function draw() {
      const { default: mermaid } = await import('mermaid')
      mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true, theme: isDark.value ? 'dark' : 'default' })
      drawn.value = await mermaid.render(`diagram-${++diagrams}`, decodeURIComponent(props.source)).then(
        ({ svg }) => ({ innerHTML: svg }),
        (error) => ({ textContent: `This diagram has an error: ${error.message}` }),
      )
    }
    onMounted(() => watch([isDark, () => props.source], draw, { immediate: true }))
    return () => h('div', { class: 'diagram', ...drawn.value })
  },
}

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => void app.component('MermaidDiagram', MermaidDiagram),
}
