import type { KillSchedule } from './kill-scheduler.ts'

/** How `concordat demo` runs. */
export interface DemoOptions {
  /** End after `seconds` or `killsMax`, instead of running until Ctrl-C or q. */
  readonly once: boolean
  /** Undefined: until `killsMax`, or until the demo is stopped. */
  readonly seconds: number | undefined
  /** Print the report as one line of JSON on stdout; progress goes to stderr. */
  readonly json: boolean
  readonly applications: number
  /** Bookings under way at a time in each application. */
  readonly concurrency: number
  readonly kills: KillSchedule
  readonly killsMax: number | undefined
  readonly seed: number
  /** Where the coordinators keep the decisions. */
  readonly log: 'raft' | 'etcd'
}
