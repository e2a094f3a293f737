/* What happens in one copy of the decision tables: claims, inquiries, the clean-up, and the faults that make the next copy. */

#define T tables[t]
#define NEXT tables[tablesCount]
#define MAY_FAIL (T.isLive && tablesCount < (TWO_FAULTS -> 3 : 2))
/* A backup or an asynchronous standby has only commits that the synchronous standby has too. */
#define MAY_COPY (MAY_FAIL && deciding != visible)
#define FOUND_ABORT(u) (tables[u].foundAbort)
#define CLAIM_HAS_ENDED (!ANY_BRANCH(open) && (!ANY_BRANCH(prepared) || DELETE_CLAIM_WHILE_PREPARED))
/* The watermark waits until all servers have been listed, and each listed branch has a commit row. */
#define IS_SETTLED ((!ANY_BRANCH(open) && !ANY_BRANCH(prepared)) || (T.row == committed && deciding == committed))

inline answerAbort(isForgotten) {
  if
  :: isForgotten && !NO_WATERMARK -> saidForgotten = true; printf("tables %d answer forgotten\n", t)
  :: else -> saidAborted = true; printf("tables %d answer aborted\n", t)
  fi;
  presumed = true;
  misjudged = misjudged || (deciding == committed && !(T.hasWork && T.watermark))
}

/* The next tables begin as a copy on a new server. To start a copy later is the same as not to use it until then. */
inline copy() {
  NEXT.isLive = true; NEXT.server = tablesCount; NEXT.id = T.id; NEXT.timeline = T.timeline;
  NEXT.hasClaim = T.hasClaim; NEXT.claimId = T.claimId; NEXT.claimTimeline = T.claimTimeline;
  NEXT.watermark = T.watermark; NEXT.hasWork = T.hasWork; NEXT.row = T.row; NEXT.isProven = T.isProven
}

inline start() {
  NEXT.mayPresume = VALID_CLAIM(tablesCount) || NEXT.isProven; tablesCount++
}

inline stop() {
  T.isLive = false; T.hasClaim = false; T.watermark = false; T.mayPresume = false; T.hasWork = false; T.row = none; T.isProven = false;
  if :: RUNNING && at == t -> deciding = aborted :: else fi
}

/* `keepsClaim`: an earlier backup is restored. Otherwise the tables are empty. The deciding branch's session survives. */
inline recreate(keepsClaim) {
  copy(); NEXT.server = T.server; NEXT.id = tablesCount;
  NEXT.hasClaim = T.hasClaim && keepsClaim; NEXT.row = none; NEXT.isProven = false; NEXT.watermark = false;
  at = (at == t -> tablesCount : at);
  printf("tables %d are replaced by tables %d on the same server\n", t, tablesCount);
  stop(); start()
}
#define MAY_RECREATE \
  (RECREATE && MAY_COPY && !LOCKED(t) && (RECREATE_WHILE_RUNNING || T.row != aborted || HAS_ENDED))

proctype store(byte t) {
  do
  :: d_step { T.isLive && deciding == none -> deciding = open; at = t; printf("client opens the deciding branch in tables %d\n", t) }

  /* Claims. */
  :: d_step {
       T.isLive && !isClaimed && !isForeign && (expected == t || CLAIM_IN_ANY_TABLES) ->
       T.hasClaim = true; T.claimId = T.id; T.claimTimeline = T.timeline; T.mayPresume = true;
       isOffered = isOffered || expected == t;
       printf("tables %d record the claim\n", t)
     }
  :: d_step {
       T.isLive && !isClaimed && !isForeign && expected != t ->
       expected = t; isForeign = isOffered && !FORGET_UNANSWERED_CLAIM; isOffered = false;
       printf("client learns that it has reached tables %d\n", t)
     }

  /* The inquiry. Without a valid claim it writes an abort row only if a commit row was deleted meanwhile. */
  :: d_step {
       T.isLive && T.row == committed ->
       deciding = (deciding == visible && !COMMIT_ROW_ONLY_READ -> committed : deciding);
       saidCommitted = true; printf("tables %d answer committed\n", t)
     }
  :: d_step { T.isLive && T.row == none && T.hasWork && T.watermark -> T.row = aborted; printf("tables %d get an abort row\n", t) }
  :: d_step {
       T.isLive && T.row != committed && (T.mayPresume || PRESUME_UNCLAIMED || (TRUST_ANY_ABORT_ROW && T.row == aborted)) &&
       (!LOCKED(t) || INQUIRY_ONLY_READS || LOCK_TIMEOUT_ABORTS) ->
       T.row = (LOCKED(t) || INQUIRY_ONLY_READS || INQUIRY_LEAVES_NO_ROW -> T.row : aborted);
       T.isProven = T.row == aborted; T.foundAbort = true; printf("tables %d: an inquiry presumes the abort\n", t);
       /* The watermark was low when the inquiry found the claim. */
       if :: WATERMARK_BEFORE_ROW -> answerAbort(false) :: else fi
     }
  :: d_step { T.isLive && (T.foundAbort || (WATERMARK_OF_OTHER_TABLES && ANY_TABLES(FOUND_ABORT))) -> answerAbort(T.watermark) }

  /* A client that knows of the abort, by itself or from an inquiry, records it in any tables. An operator's abort row is no proof. */
  :: d_step {
       T.isLive && T.row != committed && !LOCKED(t) && (saidAborted || (OWNER_PRESUMES_ABORT && commitSent && !saidCommitted)) ->
       T.row = aborted; T.isProven = true; T.mayPresume = true; printf("client records the abort in tables %d\n", t)
     }
  :: d_step { FENCE && T.isLive && T.row == none && !LOCKED(t) -> T.row = aborted; printf("operator fences in tables %d\n", t) }

  /* The clean-up. The deletion of a later transaction's row also raises the watermark. */
  :: d_step {
       CLEAN_UP && T.isLive && !T.watermark && (IS_SETTLED || EARLY_WATERMARK) ->
       T.watermark = true; printf("cleaner raises the watermark of tables %d\n", t)
     }
  :: d_step {
       T.isLive && T.row == committed && listed[0] && listed[1] ->
       T.row = none; T.watermark = T.watermark || !DELETE_BEFORE_WATERMARK;
       printf("cleaner deletes the commit row of tables %d\n", t)
     }
  :: d_step {
       DELETE_ABORT_ROWS && T.row == aborted && T.watermark ->
       T.row = none; T.isProven = false; printf("cleaner deletes the abort row of tables %d\n", t)
     }
  :: d_step {
       CLEAN_UP && T.hasClaim && (CLAIM_HAS_ENDED || EARLY_CLAIM_DELETION) ->
       T.hasClaim = false; printf("cleaner deletes the claim of tables %d\n", t)
     }

  /* Faults. */
  :: d_step {
       RESTART && MAY_FAIL ->
       printf("tables %d restart as tables %d\n", t, tablesCount);
       copy(); at = (deciding == visible -> tablesCount : at); stop(); start()
     }
  :: d_step {
       SYNCHRONOUS && MAY_FAIL ->
       printf("tables %d fail over to their synchronous standby, tables %d\n", t, tablesCount);
       copy(); NEXT.timeline = tablesCount;
       if :: deciding == visible && at == t -> deciding = aborted; NEXT.row = none; NEXT.hasWork = false :: else fi;
       stop(); start()
     }
  :: d_step {
       FAILOVER && MAY_COPY ->
       printf("tables %d are a promoted standby of tables %d\n", tablesCount, t);
       copy(); NEXT.timeline = (TIMELINE_RETURNS && t > 0 -> 0 : tablesCount); start()
     }
  :: d_step {
       COPY && MAY_COPY && (COPY_INSIDE_LEAD || !VALID_CLAIM(t) || T.row != none || HAS_ENDED) ->
       printf("tables %d are a raw copy of tables %d\n", tablesCount, t);
       copy(); start()
     }
  :: d_step {
       RESTORE && MAY_COPY ->
       printf("tables %d are a restored dump of tables %d\n", tablesCount, t);
       copy(); NEXT.id = tablesCount; start()
     }
  :: d_step { MAY_RECREATE -> recreate(false) }
  :: d_step { MAY_RECREATE -> recreate(true) }
  od
}
