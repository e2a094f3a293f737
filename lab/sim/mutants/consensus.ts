import { type Mutant, mutant, targeted } from './mutant.ts'

/** The run's scenes find these mutants, so they need the profile `consensus`. */
const inScenes = (found: Mutant): Mutant => ({ ...found, profile: 'consensus' })

/** Mistakes in consensus. Most of them were made in a real implementation. */
export const CONSENSUS_MUTANTS: readonly Mutant[] = [
  mutant(
    'commit-before-majority',
    'an entry counts as committed when half of the voters have it',
    'src/consensus/raft/membership/quorum.ts',
    'return Math.floor(count / 2) + 1',
    'return Math.max(1, Math.floor(count / 2))',
  ),
  inScenes(
    mutant(
      'joint-needs-one-majority',
      'a joint configuration decides with a majority of the incoming voters alone',
      'src/consensus/raft/membership/quorum.ts',
      'return votersOutgoing.length === 0 ? incoming : Math.min(incoming, reachedByMajority(votersOutgoing, reached))',
      'return votersOutgoing.length === 0 ? incoming : Math.max(incoming, reachedByMajority(votersOutgoing, reached))',
    ),
  ),
  mutant(
    'vote-not-persisted',
    'a vote leaves the node before it is on disk, and never gets there',
    'src/consensus/raft/core.ts',
    '    this.effects.writeHardState()\n',
    '    if (votedFor === undefined || votedFor === this.nodeId) this.effects.writeHardState()\n',
  ),
  targeted(
    'blackoutWithSlowDisks',
    mutant(
      'acknowledged-before-durable',
      'a follower acknowledges entries while they are on their way to its disk',
      'src/consensus/raft/effects.ts',
      '    if (this.hasWrite) this.#unlocks.push(message)\n',
      "    if (this.hasWrite && message.kind === 'appendEntriesResponse') this.send(message)\n    else if (this.hasWrite) this.#unlocks.push(message)\n",
    ),
  ),
  inScenes(
    mutant(
      'answers-before-the-term-is-durable',
      'a follower answers heartbeats in a term that is still on its way to its disk',
      'src/consensus/raft/effects.ts',
      'else if (this.#isHardStateDurable()) this.send(message)',
      'else if (this.#isHardStateDurable !== undefined) this.send(message)',
    ),
  ),
  mutant(
    'replicas-of-an-old-term-counted',
    'an entry of an earlier term is committed by counting its replicas (Raft Figure 8)',
    'src/consensus/raft/commit.ts',
    "if (index <= core.commitIndex || index < leading.noopIndex) return\n  assert(core.log.termAt(index) === core.currentTerm, 'a leader commits entries of its own term')",
    'if (index <= core.commitIndex) return',
  ),
  mutant(
    'truncates-unconditionally',
    'a follower cuts its log at every message, also at a late one that conflicts with nothing',
    'src/consensus/raft/following.ts',
    '    if (!log.matches(entry.index, entry.term)) return at\n  }\n  return entries.length',
    '    if (!log.matches(entry.index, entry.term)) return at\n  }\n  return entries.length > 0 && log.lastIndex > prevLogIndex + entries.length ? 0 : entries.length',
  ),
  mutant(
    'commits-past-the-last-new-entry',
    "a follower commits up to leaderCommit although what lies behind the message may not be the leader's",
    'src/consensus/raft/following.ts',
    'lower(message.leaderCommit, lastNewIndex)',
    'lower(message.leaderCommit, core.log.lastIndex)',
  ),
  targeted(
    'staleTail',
    mutant(
      'consistency-check-skipped',
      'entries are appended without asking whether the one before them matches',
      'src/consensus/raft/following.ts',
      'if (core.log.matches(aligned.prevLogIndex, aligned.prevLogTerm)) accept(core, aligned)',
      'if (aligned.prevLogIndex <= core.log.lastIndex) accept(core, aligned)',
    ),
  ),
  targeted(
    'readsAtAFrozenLeader',
    mutant(
      'reads-without-a-quorum-round',
      'a leader answers reads without asking whether it still leads',
      'src/consensus/raft/reads/read-index.ts',
      'if (!hasQuorum(core.configuration, echoed)) return',
      'void echoed',
    ),
  ),
  targeted(
    'readsAtAFrozenLeader',
    mutant(
      'lease-survives-a-pause',
      'a leader trusts its own ticks for a lease, which stop while the process is frozen',
      'src/consensus/raft/reads/read-index.ts',
      'if (!hasQuorum(core.configuration, echoed)) return',
      'if (core.electionElapsedTicks >= core.options.electionTimeoutTicks && !hasQuorum(core.configuration, echoed)) return',
    ),
  ),
  inScenes(
    mutant(
      'read-joins-a-round-under-way',
      'a read is answered by a round of heartbeats that began before it arrived',
      'src/consensus/raft/reads/reads.ts',
      '  add(read: WaitingRead): void {\n    this.#waiting.push(read)',
      '  add(read: WaitingRead): void {\n    ;(this.#asked ?? this.#waiting).push(read)',
    ),
  ),
  targeted(
    'repeatedAnswersToReads',
    mutant(
      'read-key-reused',
      'a forwarded read goes under the key of the one before it, whose answer may still come',
      'src/consensus/raft/reads/forwarded-reads.ts',
      'this.#nextKey = (readKey + 1) as ReadKey',
      'this.#nextKey = readKey',
    ),
  ),
  mutant(
    'no-barrier-after-election',
    "a new leader decides and answers before its own term's no-op is applied",
    'src/consensus/raft/roles.ts',
    '  core.effects.writeEntries([noop])\n  announce(core)',
    "  core.effects.writeEntries([noop])\n  announce(core)\n  core.leading.serving = true\n  core.effects.emit({ kind: 'serving', term: core.currentTerm })",
  ),
  mutant(
    'votes-for-a-shorter-log',
    'a vote goes to a candidate whose log lacks committed entries (Raft §5.4.1)',
    'src/consensus/raft/election.ts',
    'return isFree && !isDecided && core.log.isUpToDate(request.lastLogIndex, request.lastLogTerm)',
    'return isFree && !isDecided',
  ),
  mutant(
    'duplicate-vote-counted-twice',
    'a repeated answer to a vote request counts as another vote',
    'src/consensus/raft/election.ts',
    '  core.votes.set(voter, granted)\n',
    '  core.votes.set(granted && core.votes.has(voter) ? (core.configuration.voters.find((other) => !core.votes.has(other)) ?? voter) : voter, granted)\n',
  ),
  mutant(
    'amnesiac-voter',
    'a node that lost a part of its log votes as if nothing had happened',
    'src/consensus/raft/core.ts',
    'this.hasLostLog = recovered.doubtful',
    'this.hasLostLog = false',
  ),
  mutant(
    'doubtful-answers-counted',
    'a leader counts the acknowledgements of a node that forgot its promises',
    'src/consensus/raft/leadership.ts',
    'return progress === undefined || progress.hasLostLog ? 0 : progress.matchIndex',
    'return progress === undefined ? 0 : progress.matchIndex',
  ),
  {
    name: 'change-before-a-commit-of-the-term',
    profile: 'consensus',
    // Here configurations take effect when applied. So the commit of the change itself does the work of the no-op, and
    // what remains is an earlier leader's uncommitted change in the log.
    mistake: "members are changed before what earlier leaders left in the log is committed (Ongaro's mail of 2015)",
    edits: [
      {
        file: 'src/consensus/raft/membership/configuration-change.ts',
        find: "  if (!leading.serving) return refused('notServing')\n",
        replace: '',
      },
      {
        file: 'src/consensus/raft/leadership.ts',
        find: 'this.pendingConfigurationIndex = offset(noopIndex, -1)',
        replace: 'this.pendingConfigurationIndex = 0 as LogIndex',
      },
    ],
  },
  {
    name: 'change-while-another-is-pending',
    profile: 'consensus',
    // Either of the two checks hides a mistake in the other: the shell allows one request at a time, and the core one
    // change.
    mistake: 'a second change of the members begins before the first is applied',
    edits: [
      {
        file: 'src/consensus/raft/membership/configuration-change.ts',
        find: "  if (isChangePending(core, leading)) return refused('changePending')\n",
        replace: '',
      },
      {
        file: 'src/consensus/replica/members/member-changes.ts',
        find: "    if (this.#pending !== undefined) throw new MembersRefusedError('changePending')\n",
        replace: '',
      },
    ],
  },
  inScenes(
    mutant(
      'campaigns-before-it-has-applied',
      'a node stands for election by an old configuration, although it knows that later ones are committed',
      'src/consensus/raft/election.ts',
      'return core.isVoter && !core.hasLostLog && !isInstalling && core.lastApplied === core.commitIndex',
      'return core.isVoter && !core.hasLostLog && !isInstalling',
    ),
  ),
  mutant(
    'change-done-unconfirmed',
    'a change of the members is called done when the leader alone knows that it is committed',
    'src/consensus/replica/members/member-changes.ts',
    ' || isJoint(configuration) || !confirmed) return',
    ' || isJoint(configuration)) return',
  ),
  {
    name: 'removed-leader-counts-itself',
    profile: 'consensus',
    mistake: 'a leader that was removed goes on to lead, and takes its own disk for that of a voter',
    edits: [
      {
        file: 'src/consensus/raft/membership/configuration-change.ts',
        find: '    if (!core.isVoter) stepDownAfterRemoval(core, leading)\n',
        replace: '',
      },
      {
        file: 'src/consensus/raft/commit.ts',
        find: 'voter === nodeId ? durability',
        replace: 'voter === nodeId || (!core.isVoter && voter === core.configuration.voters[0]) ? durability',
      },
    ],
  },
  mutant(
    'learner-counts',
    'a learner makes itself a candidate',
    'src/consensus/raft/election.ts',
    'return core.isVoter && !core.hasLostLog && !isInstalling && core.lastApplied === core.commitIndex',
    'return !core.hasLostLog && !isInstalling && core.lastApplied === core.commitIndex',
  ),
]
