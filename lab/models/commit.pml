/* The commit protocol: one transaction over two databases, and up to three logs that are lost, copied or restored.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"
#include "state.pml"
#include "client.pml"
#include "fleet.pml"

/* A branch that is still open may roll back at any time. */
#define P1 (!ANY_BRANCH(committed) || !(ANY_BRANCH(aborted) || ANY_BRANCH(open)))
/* Counts the decisions of all logs, including forgotten ones. */
#define P2 (!(everCommitted && everAborted))
/* "Aborted" is logged before it is answered, and no commit precedes or follows a presumption. */
#define P5 \
  ((rollback != aborted || everAborted) && !((rollback == aborted || rollback == forgotten) && everCommitted))
/* No prepared branch is foreign to every log. */
#define P7 (!ANY_BRANCH(prepared) || ANY_LOG(KNOWS))
/* Every outcome that a caller receives is true. */
#define P8 \
  ((!saidCommitted || everCommitted) && !((rollback == aborted || rollback == given_up) && everCommitted))
/* Only the home log accepts a request, presumes abort or answers "forgotten". */
#define P9 (!misjudged)

#define FORGOT(l) (LIVE(l) && OWNS(l) && log[l].watermark && log[l].record == none)

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p1, p2, p5, p7, p8, p9;
bit never_commits, never_aborts, never_forgets, never_orphaned, never_guarded, never_second_log;

#define CHECK(isChecked, name, holds) name = !isChecked || holds; assert(name); name = false

proctype monitor() {
  do
  :: d_step {
       CHECK(CHECK_P1, p1, P1);
       CHECK(CHECK_P2, p2, P2);
       CHECK(CHECK_P5, p5, P5);
       CHECK(CHECK_P7, p7, P7);
       CHECK(CHECK_P8, p8, P8);
       CHECK(CHECK_P9, p9, P9);
       CHECK(CHECK_NEVER_COMMITS, never_commits, !BOTH_BRANCHES(committed));
       CHECK(CHECK_NEVER_ABORTS, never_aborts, !(BOTH_BRANCHES(aborted) && commitSent && rollback == aborted));
       CHECK(CHECK_NEVER_FORGETS, never_forgets, !(everCommitted && FORGOT(0)));
       CHECK(CHECK_NEVER_ORPHANED, never_orphaned, (P7 || !ANY_LOG(LIVE)));
       CHECK(CHECK_NEVER_GUARDED, never_guarded, !(BOTH_BRANCHES(prepared) && ANY_LOG(GUARDS)));
       CHECK(CHECK_NEVER_SECOND_LOG, never_second_log, !log[1].commitProposed)
     }
  od
}

init {
  atomic {
    c_code {
      now.variant = atoi(getenv("MODEL_VARIANT"));
      now.scenario = atoi(getenv("MODEL_SCENARIO"));
      now.checked = atoi(getenv("MODEL_CHECKED"));
    };
    txidTime = (EARLIER_SPAN -> 1 : 0);
    /* In this variant, the issuer's first claim starts after the transaction's time. */
    claimFrom = (TXID_TIME_DECREASES -> txidTime + 1 : 0);
    log[0].status = live;
    log[0].predates = JUDGED_BY_TIME && !LEGACY_BEFORE_FIRST_LOG;
    run fleet(); run fleet();
    if :: THREE_LOGS -> run fleet() :: else fi;
    run client(); run databases(); run monitor()
  }
}
