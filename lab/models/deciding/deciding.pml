/* A deciding database: one transaction with two other databases, and decision tables that fail over, or are copied or restored.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"
#include "state.pml"
#include "client.pml"
#include "tables.pml"

#define HAS_WORK(t) (!tables[t].isLive || tables[t].hasWork)
#define CAN_END(t) (tables[t].isLive && ((VALID_CLAIM(t) && !tables[t].watermark) || tables[t].row == committed))

/* The other branches follow the deciding one. A branch that is still open may roll back at any time. */
#define P1 (deciding == committed -> !ANY_BRANCH(aborted) && !ANY_BRANCH(open) : !ANY_BRANCH(committed))
/* Every running server has the work of a committed transaction. */
#define P3 (deciding != committed || (HAS_WORK(0) && HAS_WORK(1) && HAS_WORK(2)))
/* No prepared branch needs an operator. */
#define P7 (!ANY_BRANCH(prepared) || ANY_TABLES(CAN_END))
/* Every outcome that a caller receives is true. */
#define P8 (deciding == committed -> !saidAborted : !saidCommitted)
/* No commit follows a presumed abort. One precedes it only if these very tables have deleted the commit row. */
#define P9 (!misjudged)

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p1, p3, p7, p8, p9;
bit never_commits, never_presumes, never_forgets, never_second_tables, never_proves;

#define CHECK(isChecked, name, holds) name = !isChecked || holds; assert(name); name = false

proctype monitor() {
  do
  :: d_step {
       CHECK(CHECK_P1, p1, P1);
       CHECK(CHECK_P3, p3, P3);
       CHECK(CHECK_P7, p7, P7);
       CHECK(CHECK_P8, p8, P8);
       CHECK(CHECK_P9, p9, P9);
       CHECK(CHECK_NEVER_COMMITS, never_commits, !BOTH_BRANCHES(committed));
       CHECK(CHECK_NEVER_PRESUMES, never_presumes, !(commitSent && presumed && BOTH_BRANCHES(aborted)));
       CHECK(CHECK_NEVER_FORGETS, never_forgets, !(deciding == committed && saidForgotten));
       CHECK(CHECK_NEVER_SECOND_TABLES, never_second_tables, !(at == 1 && BOTH_BRANCHES(committed)));
       CHECK(CHECK_NEVER_PROVES, never_proves, !(wasRefused && tables[1].foundAbort && !VALID_CLAIM(1)))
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
    tables[0].isLive = true; tablesCount = 1;
    run store(0); run store(1); run store(2);
    run client(); run session(); run database(0); run database(1); run monitor()
  }
}
