/* Inquiries and outcome() in one set of tables. A replica has a list, or a single deciding database (shard 0). An old replica has a
 * single one, and knows no proven rows. */

#define T tables[t]
/* An inquiry may have read the claim before it was deleted. */
#define FINDS_CLAIM(id) (T.key == KEY(id) && (T.claim == committed || (T.claim == deleted && !isOutage)))
#define MAY_PRESUME(id) (FINDS_CLAIM(id) && (!T.isRestored || PRESUME_IN_RESTORED_SHARD))
#define MAY_ABORT (IS_UP(t) && T.row != committed && !LOCKED(t))

/* A prepared branch, or the memory of the client's process, has named these tables. */
#define IS_NAMED (T.shard == cluster || (SWAPPED_NAMES && T.shard == 1 - cluster) || (COPY_KEEPS_NAME && t == 2))
#define IS_ASKED (WAS_PREPARED && cluster != DECIDE_IN && IS_NAMED && (!RECOVERY_NEEDS_ALL_SHARDS || (IS_UP(0) && IS_UP(1))))
#define IS_ASKED_UNNAMED ((ASK_UNNAMED_SHARD && WAS_PREPARED) || OUTCOME_INQUIRES_ANYWHERE)
#define MAY_FIND_ABORT ((IS_ASKED && MAY_PRESUME(cluster)) || (IS_ASKED_UNNAMED && MAY_PRESUME(T.shard)))
#define HAS_FOUND_ABORT \
  (T.foundAbort || (PROVE_WITHOUT_CLAIM && IS_ASKED && T.row == aborted) || (PROVE_IN_OTHER_TABLES && IS_ASKED && tables[at].foundAbort))

/* A legacy branch names no shard. No claim is added once it is prepared, so it does not matter that the shards are read one by one. */
#define HOLDS(u) (u != t && tables[u].shard != T.shard && tables[u].claim == committed && tables[u].key == DECIDE_IN)
#define RIVAL(u) (HOLDS(u) && !(IGNORE_SILENT_SHARD && u == 0))
#define IS_ASKED_LEGACY (WAS_PREPARED && cluster == DECIDE_IN && (!(RIVAL(0) || RIVAL(1) || RIVAL(2)) || TWO_CLAIM_HOLDERS))
/* Such a replica may ask about any txid at any time. */
#define HAS_SINGLE_REPLICA (T.shard == 0 && !isOutage)

proctype recovery(byte t) {
  do
  :: d_step {
       IS_UP(t) && T.row == committed && (IS_ASKED || cluster == DECIDE_IN) && !mayCommit ->
       mayCommit = true; saidCommitted = true; printf("tables %d answer committed\n", t)
     }

  /* The two transactions of an inquiry in a named cluster. */
  :: d_step {
       MAY_ABORT && MAY_FIND_ABORT && !T.foundAbort && !T.isProven ->
       T.row = aborted; T.foundAbort = true; T.isProven = PROVEN_AT_ONCE; printf("tables %d: an inquiry writes an abort row\n", t)
     }
  :: d_step {
       MAY_ABORT && HAS_FOUND_ABORT && !T.isProven && !T.watermark ->
       T.row = aborted; T.isProven = true; printf("tables %d: an inquiry marks the abort row as proven\n", t)
     }
  :: d_step {
       IS_UP(t) && (IS_ASKED || ASK_UNNAMED_SHARD) && T.isProven && !mayRollBack ->
       mayRollBack = true; saidAborted = true; printf("tables %d answer aborted\n", t)
     }
  :: d_step { ROLLBACK_BELOW_WATERMARK && T.foundAbort && !mayRollBack -> mayRollBack = true; printf("tables %d answer forgotten\n", t) }

  /* The inquiry in the cluster `decide-in` proves its row at once. Only an old replica rolls back below the watermark. */
  :: d_step {
       MAY_ABORT && HAS_SINGLE_REPLICA && MAY_PRESUME(DECIDE_IN) && !T.foundLegacyAbort ->
       T.row = aborted; T.foundLegacyAbort = true; printf("tables %d: an old replica writes an abort row\n", t)
     }
  :: d_step {
       MAY_ABORT && (HAS_SINGLE_REPLICA || IS_ASKED_LEGACY) && (MAY_PRESUME(DECIDE_IN) || T.isProven) &&
       !(T.foundLegacyAbort && T.isProven) ->
       T.row = aborted; T.foundLegacyAbort = true; T.isProven = true; printf("tables %d: a legacy inquiry writes a proven abort row\n", t)
     }
  :: d_step { T.foundLegacyAbort && !T.watermark && !saidAborted -> saidAborted = true; printf("tables %d answer aborted\n", t) }
  :: d_step {
       T.foundLegacyAbort && cluster == DECIDE_IN && (!T.watermark || OLD_RECOVERY) && !mayRollBack ->
       mayRollBack = true; printf("tables %d let a legacy branch roll back\n", t)
     }

  /* outcome() reads all shards. It can't tell which kind of inquiry has proven a row, so it reads the watermark afterwards. */
  :: d_step { IS_UP(t) && T.row == committed && !saidCommitted -> saidCommitted = true; printf("tables %d: outcome() is committed\n", t) }
  :: d_step {
       IS_UP(t) && T.row == aborted && (T.isProven || OUTCOME_TRUSTS_UNPROVEN_ROW) && (!T.watermark || OUTCOME_IGNORES_WATERMARK) &&
       !saidAborted ->
       saidAborted = true; printf("tables %d: outcome() is aborted\n", t)
     }
  od
}
