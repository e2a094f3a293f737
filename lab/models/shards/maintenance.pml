/* The cleanup of one set of tables, and the faults. */

#define MAY_CLEAN (CLEAN_UP && !isOutage && T.isLive)
/* An old cleaner lists only the branches of `decide-in`, and keeps what names a database that it does not know. */
#define MISLEADS_OLD_CLEANER(lacksPseudoName) (lacksPseudoName && T.shard == 0 && cluster != DECIDE_IN)
/* This stays true unless a participant is restored, so the listings that show it need no steps of their own. */
#define HAVE_ENDED (!ANY_BRANCH(open) && !ANY_BRANCH(prepared))
#define MISSES_BRANCHES (!ANY_BRANCH(open) && (MATCH_CLAIM_BY_ISSUER || MISLEADS_OLD_CLEANER(CLAIM_WITHOUT_PSEUDO_NAME)))
/* The watermark waits until all servers have been listed, and each listed branch of this shard can be ended without it. */
#define IS_SETTLED \
  (HAVE_ENDED || T.row == committed || (LEGACY -> T.shard != 0 : T.isProven || (deciding != none && cluster != T.shard)))
#define IS_TWIN(u) (tables[u].key == DECIDE_IN && tables[u].claim != none && tables[u].shard == 2)

inline copy(name) {
  tables[2].isLive = true; tables[2].shard = name; tables[2].isRestored = name != 2;
  tables[2].claim = (T.claim == committed -> committed : none); tables[2].key = (T.claim == committed -> T.key : 0);
  tables[2].row = T.row; tables[2].isProven = T.isProven; tables[2].watermark = T.watermark
}

/* A listing that fails is a step that is not taken. */
proctype listing(bit i) {
  do
  :: d_step {
       CLEAN_UP && !isOutage && deciding == committed && !listed[i] &&
       (branch[i] != prepared || (SKIP_UNLISTED_SERVER && i == 1) || (LIST_OWN_CLUSTER && cluster == DECIDE_IN)) ->
       listed[i] = true; printf("cleaner finds no branch on server %d\n", i)
     }
  od
}

proctype maintenance(byte t) {
  do
  :: d_step {
       MAY_CLEAN && T.row == committed && ((listed[0] && listed[1]) || MISLEADS_OLD_CLEANER(ROW_WITHOUT_PSEUDO_NAME)) ->
       T.row = none; T.watermark = true; printf("cleaner deletes the commit row of tables %d\n", t)
     }
  :: d_step {
       MAY_CLEAN && !T.watermark && (IS_SETTLED || EARLY_WATERMARK || (WATERMARK_PASSES_PREPARED && !ANY_BRANCH(open))) ->
       T.watermark = true; printf("cleaner deletes a later row, and raises the watermark of tables %d\n", t)
     }
  :: d_step {
       MAY_CLEAN && T.claim == committed && (HAVE_ENDED || MISSES_BRANCHES) && (t == 2 || !IS_TWIN(2) || COPY_OUTLASTS_CLAIM) ->
       T.claim = deleted; printf("cleaner deletes the claim of tables %d\n", t)
     }

  /* To start a copy later is the same as not to use it until then. The original keeps running. */
  :: d_step { COPY && !isOutage && t < 2 && !tables[2].isLive -> copy(2); printf("tables 2 are a raw copy of tables %d\n", t) }
  :: d_step { RESTORE && t < 2 && !tables[2].isLive -> copy(t); printf("tables 2 are a restored backup of tables %d\n", t) }
  :: d_step { T.isRestored && T.row == none -> T.row = aborted; printf("tables %d get an operator's abort row\n", t) }
  od
}
