/* Recovery and cleanup in the caller's replicas. Any number of them run, and each may stall between two steps. */

#define WAS_PREPARED(e) (executions[e].hasWritten && executions[e].branch != open)
/* Recreated tables have a new id, so the caller asks the services for another cluster id. */
#define IS_SCANNED(e) (!isRecreated && !(lacksService && SERVICE(e) == 1))
#define WAS_FOUND(e) (WAS_PREPARED(e) && IS_SCANNED(e))

#define LISTS_SLOT(e, f) (IS_LISTED(f) && executions[f].slot == executions[e].slot)
#define SLOT_IS_LISTED(e) (LISTS_SLOT(e, 0) || LISTS_SLOT(e, 1) || LISTS_SLOT(e, 2) || LISTS_SLOT(e, 3))
#define ROW_LISTS(e) (IS_LISTED(e) || COMMIT_EVERY_BRANCH || (MATCH_BY_SLOT && SLOT_IS_LISTED(e)))
#define RECOVERY_COMMITS(e) (IS_SCANNED(e) && rowWasRead && ROW_LISTS(e))
/* On a shared server, recovery also finds a branch through the other service, under whose name the row does not list it. */
#define RECOVERY_ROLLS_BACK(e) (IS_SCANNED(e) && (mayRollBack || (rowWasRead && (!ROW_LISTS(e) || (MATCH_BY_SERVICE && SHARED_SERVER)))))

inline commit(e) {
  executions[e].branch = committed; printf("service %d commits execution %d\n", SERVICE(e), e)
}

inline rollBack(e) {
  executions[e].branch = aborted; printf("service %d rolls back execution %d\n", SERVICE(e), e)
}

inline inquire() {
  if
  :: row == committed || (INQUIRY_FROM_MEMORY && deciding == committed) -> foundCommit = true; printf("recovery finds the commit\n")
  :: else ->
     if
     :: !isClaimed -> isForeign = isOver; printf("recovery finds no claim\n")
     :: isClaimed && FREE_LOCK_MEANS_ABORT -> mayRollBack = true; printf("recovery presumes the abort\n")
     :: else -> row = aborted; foundAbort = true; printf("recovery writes an abort row\n")
     fi
  fi
}

inline readWatermark() {
  if
  :: !watermark || isProven -> isProven = true; mayRollBack = true; printf("recovery proves the abort\n")
  :: else -> mayRollBack = mayRollBack || ROLLBACK_WITHOUT_PROOF; isForeign = isOver; printf("recovery finds the txid below the watermark\n")
  fi
}

inline readRow(isThere) {
  if
  :: isThere -> rowWasRead = true; printf("recovery reads the commit row\n")
  :: else -> mayRollBack = mayRollBack || MISSING_ROW_LISTS_NOTHING; printf("recovery misses the commit row\n")
  fi
}

/* The other application finds the branch only under its own cluster id, and then has no row for the txid. */
#define OTHER_PRESUMES(isCopy, hasSameIssuer) \
  (OTHER_APPLICATION && ANY(WAS_PREPARED) && (isCopy || ONE_CLUSTER_ID) && (hasSameIssuer || CLUSTER_ID_AS_CLAIM))

proctype recovery() provided (!isOver) {
  do
  :: d_step { ANY(WAS_FOUND) && !isLocked -> inquire() }
  :: d_step { foundAbort -> readWatermark() }
  :: d_step { foundCommit -> readRow(row == committed) }
  :: d_step { foundCommit && FAILOVER -> readRow(false) }
  :: d_step { OTHER_PRESUMES(false, true) -> mayRollBack = true; printf("another client with the same issuer id presumes the abort\n") }
  :: d_step {
       OTHER_PRESUMES(true, COPY_WITH_SAME_ISSUER) ->
       mayRollBack = true; printf("another client presumes the abort in a copy of the tables\n")
     }
  :: d_step { TABLES_RECREATED && !isRecreated && deciding == aborted -> isRecreated = true; printf("tables 0 are recreated\n") }
  od
}

/* Unless something is `keepMs` late, only the branches that the commit row lists are left when the watermark passes the txid. */
#define IS_SETTLED(e) (executions[e].branch != open && (!IS_PREPARED(e) || (row == committed && IS_LISTED(e))))
#define IS_OLD (CLEAN_UP && (LATE || ((deciding == committed || deciding == aborted) && ALL(IS_SETTLED))))
#define WAITS_IN(s, e) (IS_PREPARED(e) && IS_LISTED(e) && SERVICE(e) == s && !(SKIP_SERVICE_BELOW && executions[e].call == nested))
#define HAVE_ENDED(s) (!WAITS_IN(s, 0) && !WAITS_IN(s, 1) && !WAITS_IN(s, 2) && !WAITS_IN(s, 3))
/* A listing may lack any branch, because it may be cut off or come from a standby. */
#define MAY_CONFIRM(s) (IS_OLD && row == committed && !confirmed[s] && (HAVE_ENDED(s) || DELETE_ON_LISTING))

proctype cleaner() provided (!isOver) {
  do
  :: d_step { MAY_CONFIRM(0) -> confirmed[0] = true; printf("service 0 confirms that its listed branches have ended\n") }
  :: d_step { MAY_CONFIRM(1) -> confirmed[1] = true; printf("service 1 confirms that its listed branches have ended\n") }
  :: d_step {
       IS_OLD && row == committed && confirmed[0] && confirmed[1] ->
       row = none; watermark = true; printf("cleaner deletes the commit row\n")
     }
  :: d_step { IS_OLD && !watermark -> watermark = true; printf("cleaner deletes a later row, and raises the watermark\n") }
  od
}

inline finish(e) {
  if
  :: IS_PREPARED(e) && RECOVERY_COMMITS(e) -> commit(e)
  :: IS_PREPARED(e) && RECOVERY_ROLLS_BACK(e) -> rollBack(e)
  :: else
  fi
}

/* The deciding branch ends, all messages are lost, and nothing else happens while one replica scans once. */
inline scanLast() {
  isOver = true; printf("recovery begins the last scan\n");
  endDecidingBranch((deciding == open -> aborted : deciding));
  foundCommit = false; foundAbort = false; rowWasRead = false; mayRollBack = false;
  if :: ANY(WAS_FOUND) && !isLocked -> inquire() :: else fi;
  if :: foundAbort -> readWatermark() :: foundCommit -> readRow(row == committed) :: else fi;
  finish(0); finish(1); finish(2); finish(3)
}
