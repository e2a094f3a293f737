/* Joined services without a fleet: one transaction, whose calls to two services prepare before they respond.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"
#include "state.pml"
#include "caller.pml"
#include "recovery.pml"
#include "service.pml"

#define HAS_COMMITTED(e) (executions[e].branch == committed)
#define HAS_ABORTED(e) (executions[e].branch == aborted)

/* An execution commits if and only if the transaction commits after it has accepted that execution's report. */
#define IS_ATOMIC(e) (deciding == committed && IS_ACCEPTED(e) -> !HAS_ABORTED(e) : !HAS_COMMITTED(e))
#define P1 ALL(IS_ATOMIC)
/* One scan ends every prepared branch. */
#define P7 (!isOver || !ANY(IS_PREPARED))
/* outcome() does not answer `aborted` for a transaction that has committed. */
#define P8 (deciding != committed || !isProven)
/* The caller reports every branch that this scan leaves prepared. */
#define IS_OVERLOOKED(e) (IS_PREPARED(e) && !(IS_SCANNED(e) && isForeign))
#define REPORTED (!isOver || !ANY(IS_OVERLOOKED))

#define WAS_DROPPED(e) (executions[e].phase == joined && HAS_ABORTED(e))
#define REPEATED (executions[0].call == executions[1].call && WAS_DROPPED(0) && HAS_COMMITTED(1))
#define COMMITTED_BELOW (executions[1].call == nested && HAS_COMMITTED(0) && HAS_COMMITTED(1))
#define SKIPPED_CALL (deciding == committed && executions[0].phase == failed && executions[0].below == BIT(1) && WAS_DROPPED(1))
#define REUSED_SLOT (executions[1].call == nested && WAS_DROPPED(1) && executions[2].call == second && HAS_COMMITTED(2))
#define OUTLIVED_ROW (HAS_COMMITTED(0) && row == none && IS_PREPARED(1))

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p1, p7, p8, reported;
bit never_repeats, never_commits_below, never_skips_call, never_reuses_slot, never_outlives_row, never_fences;

#define CHECK(isChecked, name, holds) name = !isChecked || holds; assert(name); name = false

proctype monitor() {
  do
  :: d_step { !isOver && ANY(IS_PREPARED) && (CHECK_P7 || CHECK_REPORTED) -> scanLast() }
  :: d_step {
       CHECK(CHECK_P1, p1, P1);
       CHECK(CHECK_P7, p7, P7);
       CHECK(CHECK_P8, p8, P8);
       CHECK(CHECK_REPORTED, reported, REPORTED);
       CHECK(CHECK_NEVER_REPEATS, never_repeats, !REPEATED);
       CHECK(CHECK_NEVER_COMMITS_BELOW, never_commits_below, !COMMITTED_BELOW);
       CHECK(CHECK_NEVER_SKIPS_CALL, never_skips_call, !SKIPPED_CALL);
       CHECK(CHECK_NEVER_REUSES_SLOT, never_reuses_slot, !REUSED_SLOT);
       CHECK(CHECK_NEVER_OUTLIVES_ROW, never_outlives_row, !OUTLIVED_ROW);
       CHECK(CHECK_NEVER_FENCES, never_fences, !(deciding == open && IS_ACCEPTED(0) && HAS_ABORTED(0)))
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
    run execution(0); run execution(1); run execution(2); run execution(3);
    run caller(); run recovery(); run cleaner(); run monitor()
  }
}
