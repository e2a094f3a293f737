/** A seed that once broke a promise, with the mistake that it found. */
export interface FailedSeed {
  readonly seed: number
  readonly reason: string
}

/**
 * The failed seeds of the profile `legacy`. `npm run test:long` runs them all. A seed determines the same run only as
 * long as faults are drawn in the same way, so each mistake also has its own test beside the code.
 */
export const FAILED_SEEDS: readonly FailedSeed[] = [
  { seed: 5_154, reason: 'a draft of a snapshot was removed by an install' },
  { seed: 5_212, reason: 'a node in doubt that lost its vote to an operator counted as not at rest' },
  { seed: 680, reason: 'in a rolling upgrade the log was cut before every member was met' },
  { seed: 10_423, reason: 'a node that had lost its tail unnoticed passed for well' },
  { seed: 10_500, reason: 'a node whose directory lost its id kept the run from rest' },
  { seed: 10_748, reason: 'applications knew only coordinators that had been exchanged' },
  { seed: 10_942, reason: 'the same' },
  { seed: 11_663, reason: 'the same' },
  { seed: 11_913, reason: 'the same' },
  { seed: 15_166, reason: 'the same' },
  { seed: 15_373, reason: 'as 10500' },
  { seed: 16_507, reason: 'as 10748' },
  { seed: 17_072, reason: 'as 10748' },
  { seed: 17_159, reason: 'a vote was given back while another voter was in doubt' },
  { seed: 20_588, reason: 'rot in the last record was taken for a torn write, and a committed entry was lost' },
  { seed: 22_509, reason: 'a node in doubt that had just started was left out of the check for rest' },
  { seed: 23_870, reason: 'the same' },
  { seed: 36_913, reason: 'a vote was taken from a node that had been in doubt and had fallen silent' },
  { seed: 54_959, reason: 'a write that went astray over the newest batch was taken for a torn one' },
  { seed: 209_895, reason: 'a pretended connection broke before it was handed over, and passed for open' },
  { seed: 406_175, reason: 'a second of four disks was harmed while the first node was being rebuilt' },
  { seed: 500_274, reason: 'a removed leader alone had known that its removal was committed, and was switched off' },
  { seed: 605_011, reason: 'a vote went astray into the zeros before the first batch, and was given again' },
  { seed: 605_921, reason: 'a second of three disks was harmed by a write that had been sent astray long before' },
]

/** The failed seeds of the profile `databases`. */
export const FAILED_DATABASE_SEEDS: readonly FailedSeed[] = [
  { seed: 163, reason: 'a deposed leader refused a txid as foreign that its successor owned' },
  { seed: 6_003_572, reason: 'an upgraded log with only unfinished transactions owned no unclaimed txid' },
]

/** The failed seeds of the profile `participants`. */
export const FAILED_PARTICIPANT_SEEDS: readonly FailedSeed[] = [
  { seed: 1, reason: 'an abort arrived before the claim of its txid, and was refused as foreign' },
  {
    seed: 1_082,
    reason: 'an instance that had committed for another one repeated that vote, and the check wanted a vote of its own',
  },
]

/** The failed seeds of the profile `joining`. */
export const FAILED_JOINING_SEEDS: readonly FailedSeed[] = [
  { seed: 8, reason: 'a service was open again before the death of its last process was told, and passed for down' },
]

/** Seeds of the profile `consensus` that find known mistakes. `npm run sim:mutants -- --json` names the first of each. */
export const FAILED_CONSENSUS_SEEDS: readonly FailedSeed[] = [
  { seed: 2, reason: 'members were changed before anything of the leader’s term was committed' },
  { seed: 3, reason: 'a node campaigned by an old configuration' },
  { seed: 4, reason: 'a read was answered by a round that began before it' },
  { seed: 6, reason: 'a leader without a vote counted itself' },
  { seed: 8, reason: 'a follower answered in a term that was not on its disk, and forgot it' },
  { seed: 10, reason: 'one majority of a joint configuration committed an entry' },
  { seed: 14, reason: 'members were changed while another change was pending' },
]
