/** What happens to whole Raft frames between coordinators, as chances from 0 to 1. Raft must tolerate all of it. */
export interface FrameChaos {
  readonly drop: number
  readonly duplicate: number
  /** The frame is delayed, so that later ones overtake it. */
  readonly delay: number
  readonly delayMsMax: number
}

/** The behaviour of the network where no fault blocks it. */
export interface NetworkConditions {
  /** The shortest latency in one direction, and the usual limit of the random addition. */
  readonly latencyMs: number
  readonly jitterMs: number
  /** The chance that a chunk takes up to `spikeMs` longer. */
  readonly spike: number
  readonly spikeMs: number
  /** The chance that a chunk breaks its connection. In TCP this is the effect of heavy packet loss. */
  readonly break: number
  /** The chance that a chunk arrives in two pieces. */
  readonly split: number
  readonly frames: FrameChaos
}

/** A good local network. */
export const CALM: NetworkConditions = {
  latencyMs: 0.1,
  jitterMs: 0.3,
  spike: 0,
  spikeMs: 0,
  break: 0,
  split: 0.01,
  frames: { drop: 0, duplicate: 0, delay: 0, delayMsMax: 0 },
}
