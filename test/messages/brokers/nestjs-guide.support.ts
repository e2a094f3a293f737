import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { root } from '../../support/program.support.ts'
import { clients } from './broker.support.ts'

const PACKAGES = ['@nestjs', '@prisma', 'mysql2', 'pg', 'reflect-metadata']

/** Compiles `main.ts` of docs/guides/nestjs.md in an empty folder, with a Prisma client for each database. @returns what Node runs */
export function buildNestApplication(folder: string): string {
  const modules = join(folder, 'node_modules')
  mkdirSync(modules)
  symlinkSync(root, join(modules, 'concordat'))
  symlinkSync(join(clients, 'node_modules/amqplib'), join(modules, 'amqplib'))
  for (const name of PACKAGES) symlinkSync(join(root, 'node_modules', name), join(modules, name))

  writeClient(join(folder, 'generated/flights'), 'postgresql', 'Seat')
  writeClient(join(folder, 'generated/hotels'), 'mysql', 'Room')
  const page = readFileSync(join(root, 'docs/guides/nestjs.md'), 'utf8')
  const outfile = join(folder, 'main.mjs')
  buildSync({
    stdin: { contents: /^\/\/ main\.ts\n([\s\S]*?)^```/m.exec(page)![1]!, loader: 'ts', resolveDir: folder },
    tsconfigRaw: { compilerOptions: { experimentalDecorators: true } },
    bundle: true,
    packages: 'external',
    format: 'esm',
    platform: 'node',
    outfile,
  })
  return outfile
}

function writeClient(folder: string, provider: string, model: string): void {
  const schema = `model ${model} {\n id Int @id\n guest String\n @@map("${model.toLowerCase()}s")\n}`
  mkdirSync(folder, { recursive: true })
  writeFileSync(
    join(folder, 'client.js'),
    `import { prismaClass } from ${JSON.stringify(join(root, 'lab/support/prisma-client.ts'))}
    export const PrismaClient = prismaClass('${provider}', ${JSON.stringify(schema)})`,
  )
}
