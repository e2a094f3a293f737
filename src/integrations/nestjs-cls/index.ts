export {
  ClsPluginConcordat,
  type ClsPluginConcordatOptions,
  type ConcordatAdapter,
} from './cls-plugin-concordat.ts'
