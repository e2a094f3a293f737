import { spawn } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { findEtcd, freePorts, LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { etcdFindings } from '../support/etcd-fleet.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'

/** Calls etcd's JSON gateway. */
async function ask(endpoint: string, path: string, body: object = {}) {
  const answer = await fetch(`${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  return (await answer.json()) as { members?: { name?: string; peerURLs: string[] }[]; leader?: string }
}

/** As `etcdctl member add --learner`, and the start of that member. @returns its endpoint */
async function addLearner(voter: string): Promise<string> {
  const [client = '', peer = ''] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`)
  const [first] = (await ask(voter, 'cluster/member/list')).members!
  await expect
    .poll(() => ask(voter, 'cluster/member/add', { peerURLs: [peer], isLearner: true }))
    .toHaveProperty('members')
  const flags = {
    name: 'learner',
    'data-dir': testFolder(),
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': `${first!.name}=${first!.peerURLs[0]},learner=${peer}`,
    'initial-cluster-state': 'existing',
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const learner = spawn(findEtcd()!, args, { stdio: 'ignore' })
  onTestFinished(() => void learner.kill('SIGKILL'))
  await expect.poll(() => ask(client, 'maintenance/status')).toHaveProperty('leader')
  return client
}

test('a learner in log.endpoints is skipped, and doctor names it', { tags: ['slow', 'etcd'] }, async () => {
  const etcd = await LocalEtcd.start()
  onTestFinished(() => etcd.stop())
  const voter = etcd.endpoints[0]!
  // Node 1 begins with the second endpoint.
  const fleet = await Fleet.start({
    size: 1,
    config: { log: { kind: 'etcd', endpoints: [voter, await addLearner(voter)] } },
  })
  const found = await etcdFindings(fleet)
  expect(found.map(({ what }) => what)).toContain('etcdLearner')
  expect(found.filter(({ level }) => level === 'error')).toEqual([])
})
