/* Several deciding databases: one transaction that chooses one of two shards, beside replicas that have a single deciding database.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"
#include "state.pml"
#include "client.pml"
#include "recovery.pml"
#include "maintenance.pml"

/* The other branches follow the deciding one. */
#define P1 (deciding == committed -> !ANY_BRANCH(aborted) && !ANY_BRANCH(open) : !ANY_BRANCH(committed))
/* Every outcome that a caller receives is true. */
#define P8 (deciding == committed -> !saidAborted : !saidCommitted)

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p1, p7, p8;
bit never_recovers_commit, never_recovers_abort, never_strands;

#define FORGET(t) tables[t].foundAbort = false; tables[t].foundLegacyAbort = false

/* Every step of the model makes progress, so every run ends in a `timeout`. P7: after an outage, no branch is prepared by then. */
proctype monitor() {
  do
  :: d_step { CHECK_P1 && !P1 -> assert(p1) }
  :: d_step { CHECK_P8 && !P8 -> assert(p8) }
  :: d_step {
       OUTAGE && !isOutage && ANY_BRANCH(prepared) ->
       isOutage = true; mayCommit = false; mayRollBack = false; FORGET(0); FORGET(1); FORGET(2);
       printf("client and replicas stop, and a new replica starts\n")
     }
  :: timeout && CHECK_P7 && isOutage && ANY_BRANCH(prepared) -> assert(p7)
  :: d_step { CHECK_NEVER_RECOVERS_COMMIT && isOutage && BOTH_BRANCHES(committed) -> assert(never_recovers_commit) }
  :: d_step { CHECK_NEVER_RECOVERS_ABORT && isOutage && commitSent && BOTH_BRANCHES(aborted) -> assert(never_recovers_abort) }
  :: d_step {
       CHECK_NEVER_STRANDS && deciding == committed && branch[0] == prepared && tables[at].foundAbort -> assert(never_strands)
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
    tables[0].isLive = true; tables[1].isLive = true; tables[1].shard = 1;
    run client(); run session(0);
    if :: !LEGACY -> run session(1) :: else fi;
    run database(0); run database(1); run listing(0); run listing(1);
    run recovery(0); run recovery(1); run recovery(2);
    run maintenance(0); run maintenance(1); run maintenance(2);
    run monitor()
  }
}
