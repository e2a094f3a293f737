import type { LogIndex } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import { offset } from '../log/positions.ts'
import { reviewLostLog } from '../lost-log.ts'
import type { Configuration } from '../types.ts'
import { assertConfiguration, sameConfiguration } from './configuration.ts'
import type { ConfigurationData } from './configuration-codec.ts'

// Puts configurations in force. The consequences (followers that join or leave, a commit that needs fewer
// acknowledgements, a leader that is no longer a member) follow at the end of the step, in configuration-change.ts,
// because the step is still in the middle of other work here.

/**
 * True when an entry confirms the configuration that is in force (configuration-change.ts, rule 4): the same one again,
 * with nothing new in its context.
 */
export function isConfirmation(inForce: Configuration, { configuration, context }: ConfigurationData): boolean {
  return context.length === 0 && sameConfiguration(configuration, inForce)
}

export function applyConfiguration(core: Core, data: ConfigurationData, index: LogIndex): void {
  const { configuration, context } = data
  const before = core.configuration
  const confirmed = isConfirmation(before, data)
  core.effects.emit({ kind: 'configurationChanged', configuration, context, index, confirmed })
  adopt(core, configuration, confirmed)
  reviewLostLog(core, before, offset(index, -1))
}

/** A snapshot brought this configuration. It is confirmed, because snapshots are taken only then. */
export function installConfiguration(core: Core, configuration: Configuration): void {
  const before = core.configuration
  adopt(core, configuration, true)
  // If the configuration changed, the snapshot covers the one that directly followed `before`.
  if (!sameConfiguration(configuration, before)) reviewLostLog(core, before, core.lastApplied)
}

function adopt(core: Core, configuration: Configuration, confirmed: boolean): void {
  assertConfiguration(configuration)
  core.configuration = configuration
  core.isConfigurationConfirmed = confirmed
  core.isConfigurationNew = true
}
