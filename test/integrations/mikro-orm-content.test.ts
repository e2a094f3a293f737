// @module-tag slow
import { EntitySchema, MikroORM } from '@mikro-orm/postgresql'
import { expect, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { isSameContent } from '../../src/databases/sql/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { contentOf } from '../../src/integrations/mikro-orm/internals.ts'

class Money {}
class Tag {}
class Order {}
class Opaque {}
const id = { type: 'integer', primary: true }
const json = { type: 'json' }
const entities = [
  { class: Money, embeddable: true, properties: { cents: { type: 'integer' } } },
  { class: Tag, properties: { id } },
  {
    class: Order,
    properties: {
      id,
      price: { kind: 'embedded', entity: () => Money },
      first: { kind: 'm:1', entity: () => Tag, ref: true },
      tags: { kind: 'm:n', entity: () => Tag, owner: true },
      due: { type: 'datetime' },
      bytes: { type: 'uint8array' },
      extra: json,
      custom: json,
    },
  },
].map((schema: Untyped) => new EntitySchema(schema))

test('the content of an unsaved entity shows every kind of change, although no entity has a key', async () => {
  const [port] = await freePorts(1)
  const orm = await MikroORM.init({ entities, dbName: 'unused', host: '127.0.0.1', port: port! })
  const em: Untyped = orm.em.fork()
  const tag = () => em.create(Tag, {})
  const values = { price: { cents: 1 }, due: new Date(0), bytes: new Uint8Array(2), extra: { list: [1] } }
  const order: Untyped = em.create(Order, { ...values, first: tag(), tags: [tag()] })
  order.custom = { set: new Set(), map: new Map(), opaque: new Opaque() }
  const changes = [
    () => (order.price.cents += 1),
    () => em.assign(order, { first: tag() }),
    () => order.tags.set([tag()]),
    () => order.due.setTime(1),
    () => order.bytes.fill(1),
    () => order.extra.list.push(2),
    () => order.custom.set.add(1),
    () => order.custom.map.set(1, 2),
    () => (order.custom.opaque = new Opaque()),
  ]
  for (const change of changes) {
    const before = contentOf(order)
    expect(isSameContent(before, contentOf(order))).toBe(true)
    change()
    expect(isSameContent(before, contentOf(order)), String(change)).toBe(false)
  }
  await orm.close()
})
