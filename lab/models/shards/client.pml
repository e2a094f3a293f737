/* The client and its branches. ../deciding covers the messages between them, and a client that moves to other tables. */

#define CLUSTER_OF(t) (LEGACY || LEGACY_CLUSTER_ID -> DECIDE_IN : t)
#define IS_CLAIMED (tables[at].claim != none || (CLAIM_IN_OTHER_SHARD && tables[1 - at].claim != none))

/* What the client does in each of its deciding databases. */
proctype session(bit t) {
  do
  :: d_step {
       !isOutage && tables[t].claim == none ->
       tables[t].claim = committed; tables[t].key = KEY(CLUSTER_OF(t)); printf("client claims the txid in tables %d\n", t)
     }
  :: d_step {
       !isOutage && deciding == none ->
       deciding = open; at = t; cluster = CLUSTER_OF(t); printf("client chooses tables %d\n", t)
     }
  :: d_step {
       CHOICE_CHANGES && WAS_PREPARED && deciding == open && at != t && tables[t].claim != none ->
       at = t; printf("client chooses tables %d instead\n", t)
     }
  :: d_step {
       !isOutage && !gaveUp && prepareSent && deciding == open && at == t && tables[t].row == none ->
       deciding = holding; printf("client inserts the commit row in tables %d\n", t)
     }
  :: d_step {
       commitSent && LOCKED(t) -> deciding = committed; tables[t].row = committed; printf("tables %d: the deciding branch commits\n", t)
     }
  :: d_step {
       !isOutage && gaveUp && at == t && !LOCKED(t) && !tables[t].isProven ->
       tables[t].row = aborted; tables[t].isProven = true; printf("client records the abort in tables %d\n", t)
     }
  od
}

proctype client() {
  do
  :: d_step { !isOutage && !prepareSent && deciding == open && IS_CLAIMED -> prepareSent = true; printf("client sends PREPARE\n") }
  :: d_step {
       !isOutage && !commitSent && !gaveUp && deciding == holding && voted[0] && voted[1] ->
       commitSent = true; printf("client sends COMMIT\n")
     }
  :: d_step {
       !isOutage && deciding == committed && !mayCommit ->
       mayCommit = true; saidCommitted = true; printf("client gets the answer to COMMIT\n")
     }
  :: d_step {
       !isOutage && prepareSent && !commitSent && !gaveUp ->
       gaveUp = true; mayRollBack = true; saidAborted = true; printf("client rolls back\n")
     }
  :: d_step { RUNNING -> deciding = aborted; printf("tables %d: the deciding branch is rolled back\n", at) }
  od
}

/* Each of the other two databases is on a server of its own. */
proctype database(bit i) {
  do
  :: d_step { branch[i] == open && prepareSent -> branch[i] = aborted; printf("database %d rolls back its open branch\n", i) }
  :: d_step { branch[i] == open && prepareSent -> branch[i] = prepared; voted[i] = true; printf("database %d prepares\n", i) }
  :: d_step { branch[i] == prepared && mayCommit -> branch[i] = committed; printf("database %d commits\n", i) }
  :: d_step { branch[i] == prepared && mayRollBack -> branch[i] = aborted; printf("database %d rolls back\n", i) }
  :: d_step {
       RESTORE_PARTICIPANT && i == 0 && !wasParticipantRestored && voted[i] && branch[i] != prepared ->
       wasParticipantRestored = true; branch[i] = prepared; printf("database %d is restored with its prepared branch\n", i)
     }
  od
}
