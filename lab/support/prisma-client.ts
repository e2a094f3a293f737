import { type GetPrismaClientConfig, getPrismaClient } from '@prisma/client/runtime/client'
import { getPrismaClientClass } from '../../examples/orm/prisma/generated/internal/class.ts'

type Provider = 'postgresql' | 'mysql'
// biome-ignore lint/suspicious/noExplicitAny: only `prisma generate` knows the models' types
type ClientClass = new (options: object) => any

/** The class that `prisma generate` would make of `models`, except that it caches a query plan only for the same values. */
export function prismaClass(provider: Provider, models: string): ClientClass {
  const blocks = [...models.matchAll(/model (\w+) \{([^}]*)\}/g)]
  const described = blocks.map(([, model, body]) => {
    const fields = [...body!.matchAll(/^\s*(\w+) +(\w+)/gm)].map(([, name, type]) =>
      blocks.some((block) => block[1] === type)
        ? { name, type, kind: 'object', relationName: [model, type].sort().join('To') }
        : { name, type, kind: models.includes(`enum ${type} `) ? 'enum' : 'scalar' },
    )
    return [model, { fields, dbName: /@@map\("(\w+)"\)/.exec(body!)?.[1] ?? null }]
  })
  return getPrismaClient({
    previewFeatures: [],
    clientVersion: '7.10.0',
    engineVersion: '',
    activeProvider: provider,
    inlineSchema: `datasource db {\n  provider = "${provider}"\n}\n${models}\n`,
    runtimeDataModel: { models: Object.fromEntries(described), enums: {}, types: {} },
    parameterizationSchema: { strings: [], graph: 'AAAA' },
    compilerWasm: compilerOf(provider),
  }) as ClientClass
}

/** The generated client of examples/orm, with its model `booking`, for either provider. */
export function bookingClient(provider: Provider, options: object): InstanceType<ClientClass> {
  const configOverride = (config: GetPrismaClientConfig): GetPrismaClientConfig => ({
    ...config,
    activeProvider: provider,
    inlineSchema: config.inlineSchema.replace('"postgresql"', `"${provider}"`),
    compilerWasm: compilerOf(provider),
  })
  return new (getPrismaClientClass() as ClientClass)({ ...options, __internal: { configOverride } })
}

function compilerOf(provider: Provider): NonNullable<GetPrismaClientConfig['compilerWasm']> {
  const path = `@prisma/client/runtime/query_compiler_fast_bg.${provider}`
  const { Module } = Reflect.get(globalThis, 'WebAssembly')
  return {
    getRuntime: () => import(`${path}.mjs`),
    getQueryCompilerWasmModule: async () =>
      new Module(Buffer.from((await import(`${path}.wasm-base64.mjs`)).wasm, 'base64')),
    importName: './query_compiler_fast_bg.js',
  }
}
