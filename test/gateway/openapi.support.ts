import { Ajv2020 } from 'ajv/dist/2020.js'

interface Content {
  readonly content: { readonly 'application/json': { readonly schema: object } }
}

interface Operation {
  readonly parameters?: readonly { readonly name: string; readonly in: string; readonly schema: object }[]
  readonly requestBody?: Content
  readonly responses: Readonly<Record<string, Content>>
}

export interface OpenApiRequest {
  /** As the document has it: `/v1/transactions/{txid}`. */
  readonly path: string
  /** Those of the path and of the query. */
  readonly parameters: Readonly<Record<string, string | number>>
  /** Undefined for GET. */
  readonly body: object | undefined
}

/** Judges requests and answers by an OpenAPI document alone, as a generated client does. */
export class OpenApiJudge {
  readonly #ajv = new Ajv2020({ strict: false, validateFormats: false })
  readonly #document: { readonly paths: Record<string, Record<string, Operation>>; readonly components: object }

  constructor(document: object) {
    this.#document = document as never
  }

  /** The path with its parameters, and the query. */
  targetOf(request: OpenApiRequest): string {
    const { path, parameters } = request
    const query = Object.entries(parameters).filter(([name]) => !path.includes(`{${name}}`))
    const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => `${parameters[name]}`)
    return filled + query.map(([name, value], at) => `${at === 0 ? '?' : '&'}${name}=${value}`).join('')
  }

  allowsRequest(request: OpenApiRequest): boolean {
    const { parameters = [], requestBody } = this.#operationOf(request)
    const given = parameters.filter(({ name }) => name in request.parameters)
    if (!given.every(({ name, schema }) => this.#allows(schema, request.parameters[name]))) return false
    return requestBody === undefined || this.#allows(requestBody.content['application/json'].schema, request.body)
  }

  allowsAnswer(request: OpenApiRequest, status: number, body: unknown): boolean {
    const response = this.#operationOf(request).responses[status]
    return response !== undefined && this.#allows(response.content['application/json'].schema, body)
  }

  #operationOf({ path, body }: OpenApiRequest): Operation {
    return this.#document.paths[path]![body === undefined ? 'get' : 'post']!
  }

  #allows(schema: object, value: unknown): boolean {
    return this.#ajv.validate({ ...schema, components: this.#document.components }, value)
  }
}
