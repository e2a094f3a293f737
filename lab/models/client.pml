/* The client and its two databases. */

/* Assumption: a legacy transaction begins while at most one log runs. */
#define BEGINS_ALONE (!LEGACY || LEGACY_BESIDE_OLDER_LOG || LIVE(0) + LIVE(1) + LIVE(2) <= 1)

/* Assumption: an unanswered claim is repeated at a copy only if the log that it may have reached is lost, and had not
 * ended the transaction by an abort or by its watermark. */
#define COVERING(start, end) (COVERS(start, end) -> CLAIM(start, end) : 0)
#define MAY_OWN(l) (OWNS(l) || (log[l].claims & EACH_CLAIM(COVERING)))
#define RIVAL(l) \
  (l != me && MAY_OWN(l) && (log[l].watermark -> log[l].firstId == L.firstId : LIVE(l) && log[l].id == L.id))
#define REACHES_COPY (!claimed && !FIXED_LOG_ID && (ANY_LOG(RIVAL) || (everAborted && !L.home && L.guard == none)))
#define MAY_OFFER(l, start, end) \
  (!LEGACY && LIVE(l) && start < end && (end < 3 || EARLIER_SPAN || TWO_LATER_SPANS) && \
   (CLAIM_REACHES_COPY || !COVERS(start, end) || !REACHES_COPY))

/* Whether the confirmation of a claim would change the client's state. */
#define IS_NEWS(start, end) (end > claimFrom || (COVERS(start, end) && !claimed))
#define NEWS(start, end) (IS_NEWS(start, end) -> CLAIM(start, end) : 0)

/* Clears what can no longer affect the client, so that equivalent states are stored once. */
inline normalize() {
  confirmations = confirmations & EACH_CLAIM(NEWS)
}

/* An attempt without an answer so far. A refusal because of the log id is the step that adopts the new id. */
inline offer(l, start, end) {
  printf("client: sends claim [%d, %d) with log id %d to log %d\n", start, end, knownId, l);
  offeredBefore = (end > offeredBefore -> end : offeredBefore);
  if
  :: log[l].id == knownId || CLAIM_IGNORES_LOG_ID ->
     log[l].claims = log[l].claims | CLAIMS_UP_TO(start, end);
     confirmations = confirmations | (CONFIRM_BEFORE_CLAIM_IS_LOGGED -> CLAIM(start, end) : 0);
     if
     :: COVERS(start, end) && !claimed ->
        log[l].home = log[l].home || !(ANY_LOG(LIVE_HOME) || everAborted)
     :: else
     fi
  :: else
  fi
}

inline confirmed(start, end) {
  d_step {
    confirmations & CLAIM(start, end) ->
    printf("client: receives the confirmation of [%d, %d)\n", start, end);
    claimed = claimed || COVERS(start, end) || (TXID_TIME_DECREASES && txidTime < end);
    claimFrom = (end > claimFrom && !RECLAIM_CONFIRMED_SPAN -> end : claimFrom);
    normalize()
  }
}

/* What the client does with one log. It cannot tell which log an address leads to. */
inline connection() {
  if
  :: d_step { MAY_OFFER(me, claimFrom, 1) -> offer(me, claimFrom, 1) }
  :: d_step { MAY_OFFER(me, claimFrom, 2) -> offer(me, claimFrom, 2) }
  :: d_step { MAY_OFFER(me, claimFrom, 3) -> offer(me, claimFrom, 3) }
  :: d_step {
       !LEGACY && LIVE(me) && L.id != knownId ->
       printf("client: adopts log id %d\n", L.id);
       knownId = L.id;
       claimFrom = (offeredBefore > claimFrom && !REOFFER_UNANSWERED_CLAIM -> offeredBefore : claimFrom);
       normalize()
     }
  :: d_step {
       SHARED_ISSUER && LIVE(me) ->
       printf("another client with the same issuer id: sends claim [0, 3) to log %d\n", me);
       L.claims = L.claims | CLAIM(0, 3)
     }
  :: d_step {
       !begun && LIVE(me) && BEGINS_ALONE ->
       printf("client: makes a txid with time %d\n", txidTime);
       begun = true;
       L.home = L.home || LEGACY
     }
  fi
}

#define MAY_PREPARE (begun && (claimed || LEGACY || PREPARE_BEFORE_CLAIM))

proctype client() {
  do
  :: confirmed(0, 1) :: confirmed(0, 2) :: confirmed(0, 3) :: confirmed(1, 2) :: confirmed(1, 3) :: confirmed(2, 3)
  :: d_step {
       !commitSent && rollback != given_up && branch[0] != open && (branch[1] != open || COMMIT_BEFORE_VOTES) ->
       printf("client: sends the commit request\n");
       commitSent = true
     }
  /* A refused attempt has no effect, so it is the same as one that was never sent. */
  :: d_step {
       ANY_BRANCH(prepared) && rollback == none && (!commitSent || ROLLBACK_AFTER_UNANSWERED_COMMIT) ->
       printf("client: gives up, or its commit request is refused; reports aborted\n");
       rollback = given_up
     }
  od
}

/* The databases are interchangeable, so database 0 moves first when both are in the same state. */
#define IN(i, state) (branch[i] == state && (i == 0 || branch[0] != state))

inline database(i) {
  if
  :: d_step { IN(i, open) && MAY_PREPARE -> printf("database %d: prepares\n", i); branch[i] = prepared }
  :: d_step { IN(i, prepared) && saidCommitted -> printf("database %d: commits\n", i); branch[i] = committed }
  :: d_step {
       IN(i, prepared) && rollback != none ->
       printf("database %d: rolls back\n", i);
       branch[i] = aborted
     }
  fi
}

proctype databases() {
  do :: database(0) :: database(1) od
}
