/** The schemas of admin requests. They have an index of their own because they load zod, which commands do not need. */
export { type AdminMethod, type AdminParameters, REQUEST_SCHEMAS } from './request-schemas.ts'
