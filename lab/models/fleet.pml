/* One log: its leader, its ledger, and how it is created, copied, restored and lost. */

/* History: this log decides without a record, and from now on every other log lacks a part of the history. */
inline noteDecision() {
  misjudged = misjudged || !L.home;
  log[(me + 1) % 3].home = false;
  log[(me + 2) % 3].home = false
}

/* The resolver, the client and any other caller ask the same questions, at any time. Every refusal, and the answer
 * "unknown", is the absence of a step. */
inline leader() {
  if
  :: d_step {
       commitSent && !L.commitProposed && MAY_JUDGE(me, COMMIT_FOREIGN, COMMIT_GUARDED, COMMIT_LIFTED) &&
       (!L.watermark || COMMIT_BEHIND_WATERMARK) ->
       printf("log %d: the leader accepts the commit request\n", me);
       L.commitProposed = true;
       misjudged = misjudged || !L.home;
       saidCommitted = saidCommitted || ANSWER_BEFORE_COMMIT_IS_LOGGED
     }
  /* An HTTP caller may request the abort after the commit. */
  :: d_step {
       begun && !L.abortProposed && MAY_JUDGE(me, ABORT_FOREIGN, ABORT_GUARDED, ABORT_LIFTED) &&
       (!L.watermark || ABORT_BEHIND_WATERMARK) ->
       printf("log %d: the leader accepts an abort request\n", me);
       L.abortProposed = true;
       misjudged = misjudged || !L.home
     }
  :: d_step {
       begun && !L.abortProposed && MAY_JUDGE(me, PRESUME_FOREIGN, PRESUME_GUARDED, PRESUME_LIFTED) &&
       (!L.watermark || ABORT_BEHIND_WATERMARK) ->
       printf("log %d: the leader presumes abort\n", me);
       L.abortProposed = true;
       misjudged = misjudged || !L.home;
       if :: ANSWER_BEFORE_ABORT_IS_LOGGED -> ROLL_BACK(aborted) :: else fi
     }
  :: d_step {
       LIVE(me) && ((L.record == committed && !saidCommitted) || (L.record == aborted && rollback == none)) ->
       if
       :: L.record == committed -> printf("log %d: the leader answers committed\n", me); saidCommitted = true
       :: else -> printf("log %d: the leader answers aborted\n", me); rollback = aborted
       fi
     }
  :: d_step {
       ANY_BRANCH(prepared) && L.watermark && MAY_JUDGE(me, FORGOTTEN_FOREIGN, FORGOTTEN_GUARDED, FORGOTTEN_LIFTED) ->
       printf("log %d: the leader answers forgotten\n", me);
       ROLL_BACK(forgotten);
       misjudged = misjudged || !L.home
     }
  /* A new leader keeps or drops each uncommitted record. Keeping it takes no step. */
  :: d_step {
       LIVE(me) && L.commitProposed -> printf("log %d: a new leader drops the commit record\n", me);
       L.commitProposed = false
     }
  :: d_step {
       LIVE(me) && L.abortProposed -> printf("log %d: a new leader drops the abort record\n", me);
       L.abortProposed = false
     }
  fi
}

inline applyDecision(proposed, decision, behindWatermark) {
  proposed = false;
  if
  :: (L.record == none && (!L.watermark || behindWatermark)) || (L.record != none && SECOND_DECISION_WINS) ->
     L.record = decision;
     if
     :: decision == committed -> printf("log %d: applies the commit record\n", me); everCommitted = true
     :: else -> printf("log %d: applies the abort record\n", me); everAborted = true
     fi;
     noteDecision()
  :: else
  fi
}

/* A claim that leaves a gap replaces the span. Any other claim can only raise the span's end. */
inline applyClaim(start, end) {
  d_step {
    (L.claims & CLAIM(start, end)) &&
    (end > L.before || (NEWS(start, end) & ~confirmations) || LATE_CLAIM_LOWERS_START || LATE_CLAIM_LOWERS_END) ->
    if
    :: start > L.before && !(CLAIM_FILLS_GAP && L.before > 0) -> L.from = start
    :: start < L.from && LATE_CLAIM_LOWERS_START -> L.from = start
    :: else
    fi;
    L.before = (end > L.before || LATE_CLAIM_LOWERS_END -> end : L.before);
    printf("log %d: applies claim [%d, %d); its span is [%d, %d)\n", me, start, end, L.from, L.before);
    confirmations = confirmations | NEWS(start, end)
  }
}

inline ledger() {
  if
  :: d_step { LIVE(me) && L.commitProposed -> applyDecision(L.commitProposed, committed, COMMIT_BEHIND_WATERMARK) }
  :: d_step { LIVE(me) && L.abortProposed -> applyDecision(L.abortProposed, aborted, ABORT_BEHIND_WATERMARK) }
  :: applyClaim(0, 1) :: applyClaim(0, 2) :: applyClaim(0, 3)
  :: applyClaim(1, 2) :: applyClaim(1, 3) :: applyClaim(2, 3)
  :: d_step {
       EVICTION && LIVE(me) && L.before > 0 -> printf("log %d: evicts the span\n", me);
       L.from = 0; L.before = 0
     }
  :: d_step {
       LIVE(me) && !L.watermark && begun -> printf("log %d: the watermark passes the txid\n", me);
       L.watermark = true
     }
  /* A presumed abort names no branches, so it waits for no acknowledgement. */
  :: d_step {
       LIVE(me) && L.watermark && L.record != none &&
       (L.record == aborted || !ANY_BRANCH(prepared) || FORGET_UNACKNOWLEDGED) ->
       printf("log %d: forgets the decision\n", me);
       L.record = none
     }
  :: d_step { LIVE(me) && L.guard == guarded -> printf("log %d: an operator lifts the guard\n", me); L.guard = lifted }
  fi
}

#define IS_NEXT       (me == logCount && me < (THREE_LOGS -> 3 : 2))
#define EXISTS(l)     (LIVE(l) || log[l].status == backup)

/* Assumption: no raw copy is taken while the log could still decide the transaction. */
#define UNDECIDED(l) \
  (OWNS(l) && (begun || !LEGACY) && log[l].record == none && !log[l].watermark && log[l].guard == none)

inline copyOf(l, as) {
  logCount++;
  L.status = as; L.id = log[l].id; L.firstId = log[l].firstId;
  L.predates = log[l].predates; L.from = log[l].from; L.before = log[l].before;
  L.record = log[l].record; L.watermark = log[l].watermark; L.guard = log[l].guard;
  L.home = log[l].home && OWNS(l)
}

inline duplicate(l) {
  if
  :: d_step {
       COPY && IS_NEXT && EXISTS(l) && (COPY_WHILE_UNDECIDED || !UNDECIDED(l)) ->
       printf("log %d: starts as a raw copy of log %d\n", me, l);
       copyOf(l, live)
     }
  /* Assumption: a backup, or the node that is recovered by force, contains only committed records. */
  :: d_step {
       RESTORE && IS_NEXT && EXISTS(l) ->
       printf("log %d: is a backup, or a surviving node, of log %d\n", me, l);
       copyOf(l, backup);
       L.commitProposed = UNCOMMITTED_TAIL && log[l].commitProposed;
       L.abortProposed = UNCOMMITTED_TAIL && log[l].abortProposed
     }
  fi
}

inline fate() {
  if
  :: duplicate(0) :: duplicate(1)
  :: d_step {
       TWIN && IS_NEXT ->
       printf("log %d: is created empty\n", me);
       logCount++;
       L.status = live;
       L.id = (FIXED_LOG_ID -> 0 : me);
       L.firstId = L.id;
       L.predates = JUDGED_BY_TIME && (!LOOKS_BEGUN || NO_CREATION_TIME)
     }
  /* The original may still run. A txid behind the backup's watermark is not guarded, and keeps its claim. */
  :: d_step {
       L.status == backup ->
       printf("log %d: is restored, with a guard\n", me);
       L.status = live;
       if :: L.commitProposed -> applyDecision(L.commitProposed, committed, false) :: else fi;
       if :: L.abortProposed -> applyDecision(L.abortProposed, aborted, false) :: else fi;
       if :: !RESTORE_KEEPS_LOG_ID -> L.id = me :: else fi;
       if
       :: RESTORE_KEEPS_CLAIMS
       :: !RESTORE_KEEPS_CLAIMS && L.watermark && L.from <= txidTime -> L.before = (L.before > txidTime -> txidTime + 1 : L.before)
       :: else -> L.from = 0; L.before = 0; L.home = L.home && LEGACY
       fi;
       L.guard = (LOOKS_BEGUN && !L.watermark -> guarded : L.guard)
     }
  :: d_step {
       LOSS && LIVE(me) ->
       printf("log %d: is lost\n", me);
       L.status = lost; L.record = none; L.guard = none; L.claims = 0; L.from = 0; L.before = 0;
       L.predates = false; L.watermark = false; L.commitProposed = false; L.abortProposed = false; L.home = false
     }
  fi
}

proctype fleet() {
  do :: connection() :: leader() :: ledger() :: fate() od
}
