import { type AnyResource, ResourceMisconfiguredError } from '../../databases/sql/index.ts'

type Database = AnyResource<unknown>

/** Finds the server of a tenant. It asks the servers who they are, because a pooler or an alias can make addresses mislead. */
export class TenantServers {
  readonly #servers: readonly Database[]
  /** The last answer of each server. */
  readonly #runs = new Map<Database, string>()
  readonly #asking = new Map<Database, Promise<string>>()

  constructor(servers: readonly Database[]) {
    this.#servers = servers
  }

  /**
   * @returns the database of `servers` that is on the tenant's server; undefined if there are none
   * @throws ResourceMisconfiguredError if recovery could not find the tenant's branches; ResourceUnavailableError
   */
  async serverOf(tenant: Database): Promise<Database | undefined> {
    if (this.#servers.length === 0) return undefined
    const { name } = tenant
    const { run, database = name } = await tenant.server!.identify()
    if (database !== name) {
      const what = `its pool leads to the database ${JSON.stringify(database)}. Recovery reads a tenant's name from its server, so use that name.`
      throw new ResourceMisconfiguredError(name, what)
    }
    return this.#servers.find((server) => this.#runs.get(server) === run) ?? this.#askAll(name, run)
  }

  /** A server that does not answer delays no tenant of another. */
  async #askAll(name: string, run: string): Promise<Database> {
    const errors: unknown[] = []
    const matches = this.#servers.map(async (server) => {
      // An answer that was already under way may be from before a restart.
      if ((await this.#asking.get(server)?.catch(() => {})) === run) return server
      return (await this.#ask(server).catch((error) => void errors.push(error))) === run ? server : Promise.reject()
    })
    return Promise.any(matches).catch(() => {
      const what = `no database in the option servers is on its server, so no replica would recover its branches. Add one.`
      throw errors[0] ?? new ResourceMisconfiguredError(name, what)
    })
  }

  #ask(server: Database): Promise<string> {
    const ask = async (): Promise<string> => {
      const { run } = await server.server!.identify()
      this.#runs.set(server, run)
      return run
    }
    const asking = this.#asking.get(server) ?? ask().finally(() => this.#asking.delete(server))
    this.#asking.set(server, asking)
    return asking
  }
}
