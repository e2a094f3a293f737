// Replicas of the previous release, with `decideIn: a`, beside replicas with a list. The servers `a` and `b` must be PostgreSQL.
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { previousReleaseFolder } from '../../scripts/lib/releases.ts'
import { root } from '../lib/built.ts'
import type { Run } from '../lib/run.ts'
import { type Audit, audit } from './audit.ts'
import type { Deployment } from './deployment.ts'
import { killAtRandom } from './failure-scenarios.ts'
import type { Arrivals } from './replica-load.ts'

const CHOICE_OF_CLUSTER = /\w+ \? this\.named\.cluster : /

function optionsOf(keepMs: number) {
  return { previous: { folder: previousReleaseFolder, decideIn: 'a', keepMs }, current: { keepMs } }
}

export function killBothReleases(deployment: Deployment, kills: number, keepMs: number, arrivals: Arrivals) {
  const { previous, current } = optionsOf(keepMs)
  return killAtRandom(deployment, { kills, replicas: [current, previous, current, previous], arrivals })
}

/**
 * The worst case. Two replicas with a list die after their decisions in `a` and in `b`. An old replica is alone with their branches, and
 * recovers and cleans up until their commit rows have expired. Only then does a new replica start.
 *
 * @param folder the build of the replicas that die
 */
export async function leaveToPreviousRelease(deployment: Deployment, keepMs: number, folder = root): Promise<Audit> {
  const { previous, current } = optionsOf(keepMs)
  const old = await deployment.startReplica(previous)
  await old.transfer('a', 'b')
  for (const [from, to] of ['ab', 'ba']) {
    const victim = await deployment.startReplica({ ...current, folder })
    await deployment.killBefore('commit', victim, from!, to!)
  }
  await pause(keepMs)
  await old.resolve()
  const successor = await deployment.startReplica(current)
  const found = await audit(deployment, [successor, old])
  await Promise.all([successor.stop(), old.stop()])
  return found
}

/** A copy of this build with a bug: its branches don't name their deciding database. @returns its folder */
export function weakenedBuild(run: Run): string {
  // In the repository, so that it finds its dependencies.
  mkdirSync(join(root, '.tmp'), { recursive: true })
  const folder = mkdtempSync(join(root, '.tmp/weakened-'))
  run.defer(() => rmSync(folder, { recursive: true, force: true }))
  for (const path of ['bin', 'dist/exports', 'package.json'])
    cpSync(join(root, path), join(folder, path), { recursive: true, filter: (file) => !file.endsWith('.map') })
  const parts = readdirSync(join(folder, 'bin/parts')).map((name) => join(folder, 'bin/parts', name))
  const file = parts.find((each) => CHOICE_OF_CLUSTER.test(readFileSync(each, 'utf8')))
  if (file === undefined) throw new Error(`the build has no code that matches ${CHOICE_OF_CLUSTER}`)
  writeFileSync(file, readFileSync(file, 'utf8').replace(CHOICE_OF_CLUSTER, ''))
  return folder
}
