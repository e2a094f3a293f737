/* The caller. Every call is optional: a required call that fails is followed by the rollback, which is possible at any time.
 * A stall is a step that is not taken. A crash is a rollback of which no service learns. */

#define MAY_CALL (deciding == open && awaited == none && (isClaimed || CALL_UNCLAIMED))

inline endDecidingBranch(outcome) {
  deciding = outcome; awaited = none; isLocked = isLocked && LOCK_OUTLIVES_BRANCH
}

proctype caller() provided (!isOver) {
  do
  :: d_step { UNKNOWN_SERVICE && deciding == none && !lacksService -> lacksService = true; printf("client does not know service 1\n") }
  :: d_step { deciding == none -> deciding = open; isLocked = true; printf("client opens the deciding branch, and takes the lock\n") }
  :: d_step { deciding == open && !isClaimed -> isClaimed = true; printf("client claims the txid\n") }
  :: d_step { MAY_CALL && !sentFirst -> sentFirst = true; awaited = first; printf("client sends the first call\n") }
  :: d_step {
       MAY_CALL && SECOND_CALL && sentFirst && !sentSecond ->
       sentSecond = true; awaited = second; printf("client sends the second call\n")
     }
  :: d_step { awaited != none -> awaited = none; printf("client gets no response\n") }
  /* The model of the deciding database has the insert, the COMMIT and its answer as separate steps. */
  :: d_step {
       deciding == open && awaited == none && sentFirst && row == none ->
       endDecidingBranch(committed); row = (NO_ROW_FOR_EMPTY_LIST && listed == 0 -> none : committed);
       printf("client commits\n")
     }
  :: d_step { deciding == open -> endDecidingBranch(aborted); abandoned = abandoned | listed; printf("client rolls back, or dies\n") }
  :: d_step { isLocked -> isLocked = false; printf("client loses the lock\n") }
  od
}

/* The response that reaches the caller may come from any execution of the call. */
inline acceptReport(e) {
  accepted = accepted | BIT(e) | E.below;
  listed = listed | OWN(e) | (OMIT_BRANCHES_BELOW -> 0 : BELOW(e));
  isSlotTaken = isSlotTaken || BELOW(e) != 0;
  awaited = none; printf("client accepts the report of execution %d\n", e)
}

inline noteFailure(e) {
  listed = listed | (LIST_BELOW_FAILED_CALL -> BELOW(e) : 0);
  awaited = none; printf("client learns that execution %d has failed\n", e)
}
