import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { MUTUAL_TLS, pemFile } from '../../../lab/support/certificates/index.ts'
import { silentLogger, sleep, systemClock } from '../../base/index.ts'
import { type Connection, dial, PROTOCOL_MAJOR, PROTOCOL_MINOR, tcpNetwork } from '../../protocol/wire/index.ts'
import { configSchema } from '../config/config.ts'
import { CoordinatorServer } from '../server/server.ts'

const text = (name: string): string => readFileSync(pemFile(name), 'utf8')

test('a name is spoken for by those certificates that the configuration gives it to', async () => {
  const config = configSchema.parse({
    cluster: 'trips',
    node: 1,
    data: '/data',
    members: [{ id: 1, address: '127.0.0.1:7400' }],
    listen: '127.0.0.1:0',
    ...MUTUAL_TLS,
    participants: [
      { name: 'payments', certificateNames: 'payments-1' },
      { name: 'mail', certificateNames: ['mail-1', 'app-1'] },
    ],
  })
  const server = await CoordinatorServer.start(config, silentLogger, { disk: new MemoryDisk() })
  onTestFinished(() => server.stop())
  while (!server.status().serving) await sleep(systemClock, 5)
  /** With the certificate of `app-1`. */
  const connect = (name: string): Promise<Connection> =>
    dial({
      network: tcpNetwork(),
      host: '127.0.0.1',
      port: server.port,
      tls: { ca: text('authority'), cert: text('client'), key: text('client-key') },
      hello: {
        kind: 'hello',
        protocolMajor: PROTOCOL_MAJOR,
        protocolMinor: PROTOCOL_MINOR,
        role: 'participant',
        clusterId: config.cluster,
        node: undefined,
        name,
      },
      clock: systemClock,
    })
  await expect(connect('payments')).rejects.toMatchObject({
    peerCode: 'PARTICIPANT_NAME_TAKEN',
    message: expect.stringContaining('"app-1" may not be used for the participant payments') as string,
  })
  for (const name of ['mail', 'other']) (await connect(name)).close('that was all')
})
