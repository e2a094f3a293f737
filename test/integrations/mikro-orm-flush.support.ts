import { Collection, EntitySchema, Type } from '@mikro-orm/postgresql'
import type { Untyped } from '../../lab/programs/stacks/client.ts'

class SetType extends Type<Set<string>, string> {
  override convertToDatabaseValue = (value: Set<string>) => (value instanceof Set ? [...value].join() : value)
  override convertToJSValue = (value: string) => (typeof value === 'string' ? new Set(value.split(',')) : value)
  override getColumnType = () => 'text'
}

/** Like an encrypted value, it is stored differently each time. */
class SaltedType extends Type<string, string> {
  override convertToDatabaseValue = (value: string) => `${Math.random()}:${value}`
  override convertToJSValue = (value: string) => value.split(':').at(-1)!
  override getColumnType = () => 'text'
}

/** Entities with many kinds of properties and relations. */
export function shopModel(): Untyped {
  class Address {}
  class Shop {
    items = new Collection(this)
    notes = new Collection(this)
    tags = new Collection(this)
    ranking = new Collection(this)
  }
  class Item {}
  class Note {}
  class Memo extends Note {}
  class Tag {
    shops = new Collection(this)
  }
  class Owner {}
  class Stock {}
  class Rate {}
  class Secret {
    hint = 'none'
  }
  class Contact {
    declare normalized: string | undefined
    get email() {
      return this.normalized
    }
    set email(value) {
      this.normalized = value?.toLowerCase()
    }
  }
  const id = { type: 'integer', primary: true }
  const optional = (type: unknown, rest = {}) => ({ type, nullable: true, ...rest })
  const to = (kind: string, target: object, rest = {}) => ({ kind, entity: () => target, ...rest })
  const name = optional('string')
  const decorate = ({ entity }: Untyped) => (entity.name += '!')
  const schemas: Untyped[] = [
    { class: Address, embeddable: true, properties: { city: name, since: optional('datetime') } },
    {
      class: Shop,
      properties: {
        id,
        name,
        balance: optional('integer'),
        price: optional('decimal', { precision: 10, scale: 2 }),
        big: optional('bigint'),
        ratio: optional('double'),
        isOpen: optional('boolean'),
        day: optional('date'),
        at: optional('datetime'),
        extra: optional('json'),
        list: optional('array'),
        bytes: optional('blob'),
        flags: optional(new SetType()),
        story: optional('text', { lazy: true }),
        twice: optional('integer', { formula: '1 + 1' }),
        label: optional('string', { persist: false }),
        version: { type: 'integer', version: true },
        updated: optional('datetime', { onUpdate: () => new Date() }),
        created: { type: 'datetime', defaultRaw: 'current_timestamp' },
        state: { type: 'string', default: 'new' },
        address: to('embedded', Address, { nullable: true }),
        billing: to('embedded', Address, { nullable: true, object: true }),
        depots: to('embedded', Address, { nullable: true, array: true }),
        owner: to('1:1', Owner, { owner: true, inversedBy: 'shop', nullable: true, orphanRemoval: true }),
        items: to('1:m', Item, { mappedBy: 'shop', orphanRemoval: true }),
        notes: to('1:m', Note, { mappedBy: 'shop', cascade: [] }),
        tags: to('m:n', Tag, { owner: true, inversedBy: 'shops' }),
        ranking: to('m:n', Tag, { owner: true, fixedOrder: true }),
      },
    },
    { class: Item, properties: { id, name, shop: to('m:1', Shop, { ref: true }) } },
    { class: Note, discriminatorColumn: 'kind', properties: { id, name, shop: to('m:1', Shop, { nullable: true }) } },
    { class: Memo, extends: 'Note', properties: {} },
    { class: Tag, properties: { id, name, shops: to('m:n', Shop, { mappedBy: 'tags' }) } },
    { class: Owner, properties: { id, name, shop: to('1:1', Shop, { mappedBy: 'owner' }) } },
    { class: Stock, properties: { tag: to('m:1', Tag, { primary: true }), code: { ...id, type: 'bigint' }, name } },
    {
      class: Contact,
      properties: { id, name, email: optional('string', { getter: true, setter: true }) },
    },
    { class: Rate, readonly: true, properties: { id, name } },
    {
      class: Secret,
      forceConstructor: true,
      hooks: { onLoad: [decorate], afterUpdate: [decorate] },
      properties: { id, name, hint: name, code: optional(new SaltedType()) },
    },
  ]
  const entities = schemas.map((schema) => new EntitySchema(schema))
  return { entities, Shop, Item, Note, Memo, Tag, Owner, Stock, Rate, Secret, Contact }
}

export function shopValues(): object {
  const address = () => ({ city: 'Oslo', since: new Date(1e12) })
  return {
    name: 'first',
    balance: 100,
    price: '1.5',
    big: 2n ** 60n,
    ratio: 0.1,
    isOpen: true,
    day: '2020-02-29',
    at: new Date(1e12 + 123),
    extra: { zz: 1, a: [1] },
    list: ['a', 'b'],
    bytes: Buffer.from('ab'),
    flags: new Set(['a']),
    story: 'long',
    address: address(),
    billing: address(),
    depots: [address()],
  }
}
