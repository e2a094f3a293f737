/** `concordat/nestjs-cls`: the transactions of `@nestjs-cls/transactional`, run by Concordat. */
export {
  ClsPluginConcordat,
  type ClsPluginConcordatOptions,
  type ConcordatAdapter,
} from '../integrations/nestjs-cls/index.ts'
