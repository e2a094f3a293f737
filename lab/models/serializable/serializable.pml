/* The level `globally serializable`: two transactions, and two databases with one row each. The commit protocol is atomic here.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"

/* A branch. `checked_helper` and `ordered` are the two halves of the statement before its PREPARE. */
mtype = { none, working, checked_helper, ordered, prepared, committed, aborted, live, recovered };

/* Chosen at the start. Otherwise: each transaction reads one database and writes the other; both are PostgreSQL; coordinators decide. */
bit isReport;                   /* transaction 0 reads both databases, and 1 writes both */
bit hasInnodb;                  /* database 1 locks */
bit hasDecider;                 /* the COMMIT in database 0 decides */

#define B(t, d) (2 * (t) + (d))
#define OWN B(t, d)
#define OTHER B(1 - t, d)
#define READS(t, d) (isReport -> (t) == 0 : (t) == (d))
#define LOCKS(d) (hasInnodb && (d) == 1)
#define DECIDES(d) (hasDecider && (d) == 0)

mtype branch[4] = none;
mtype outcome[2] = none;
bit sawNew[4];                  /* its read has seen the other transaction's write */
bit isRecovered[4];
bit pins[4];
bit followsHelper[4];           /* the server knows the conflict helper -> branch */
bit beganLate[2];               /* after the other transaction was decided */
mtype helper[2] = none;
bit hasRestarted;

#define IS_OPEN(b) (branch[b] == working || branch[b] == checked_helper || branch[b] == ordered)
#define HAS_VOTED(b) (branch[b] == prepared || branch[b] == committed)
#define IS_RUNNING(b) (IS_OPEN(b) || branch[b] == prepared)
#define HAS_RECOVERED(d) ((isRecovered[B(0, d)] && branch[B(0, d)] == prepared) || (isRecovered[B(1, d)] && branch[B(1, d)] == prepared))
/* The branch has read the row before the other transaction's write was visible. */
#define MISSED(t, d) (READS(t, d) && branch[B(t, d)] != none && !sawNew[B(t, d)])

#define SAW(t, d) (READS(t, d) && sawNew[B(t, d)])
#define PRECEDES(t) (MISSED(t, 0) || MISSED(t, 1) || SAW(1 - t, 0) || SAW(1 - t, 1) || beganLate[1 - t])
#define BOTH (outcome[0] == committed && outcome[1] == committed)
#define P12 (!(BOTH && PRECEDES(0) && PRECEDES(1)))

inline end(b, how) {
  branch[b] = how; pins[b] = false; followsHelper[b] = false
}

/* PreCommit_CheckForSerializationFailure: helper -> reader -> this writer. A prepared reader survives, and any other is doomed. */
inline precommit(how) {
  if
  :: !READS(t, d) && MISSED(1 - t, d) && followsHelper[OTHER] ->
     if
     :: branch[OTHER] == prepared -> end(OWN, aborted)
     :: else -> end(OTHER, aborted); branch[OWN] = how
     fi
  :: else -> branch[OWN] = how
  fi
}

#define HAS_WORKED (branch[B(t, 0)] != none && branch[B(t, 1)] != none)
#define SKIPS_HELPER (LOCKS(d) || NO_HELPER || (DECIDER_WITHOUT_HELPER && DECIDES(d)))
#define HELPER_COUNTS (helper[d] == live || (helper[d] == recovered && RECOVERED_HELPER_COUNTS) || HELPER_UNCHECKED)

proctype session(byte t, d) {
  do
  :: d_step {
       branch[OWN] == none && outcome[t] == none &&
         !(LOCKS(d) && IS_RUNNING(OTHER) && !(isRecovered[OTHER] && READS(1 - t, d))) &&
         !(LOCKS(d) && HAS_RECOVERED(d) && !LOCKS_UNFENCED) ->
       beganLate[t] = beganLate[t] || (branch[B(t, 1 - d)] == none && outcome[1 - t] == committed);
       branch[OWN] = working; sawNew[OWN] = READS(t, d) && branch[OTHER] == committed;
       printf("client %d works in database %d\n", t, d)
     }
  :: d_step { branch[OWN] == working && HAS_WORKED && SKIPS_HELPER -> branch[OWN] = ordered }
  :: d_step {
       branch[OWN] == working && HAS_WORKED && !SKIPS_HELPER && HELPER_COUNTS ->
       branch[OWN] = checked_helper; pins[OWN] = !PIN_AFTER_CHECK
     }
  /* OnConflict_CheckForSerializationFailure: helper -> this reader -> a writer that has prepared. */
  :: d_step {
       branch[OWN] == checked_helper ->
       branch[OWN] = ordered; pins[OWN] = true; followsHelper[OWN] = helper[d] != none;
       if :: followsHelper[OWN] && MISSED(t, d) && HAS_VOTED(OTHER) -> end(OWN, aborted) :: else fi;
       printf("client %d inserts its row in database %d\n", t, d)
     }
  :: d_step {
       branch[OWN] == ordered && !DECIDES(d) ->
       precommit(prepared);
       if :: READER_ENDS_AT_VOTE && READS(t, d) && branch[OWN] == prepared -> end(OWN, committed) :: else fi;
       printf("client %d sends PREPARE to database %d\n", t, d)
     }
  :: d_step {
       d == 0 && outcome[t] == none && HAS_VOTED(B(t, 1)) && (hasDecider -> branch[OWN] == ordered : HAS_VOTED(OWN)) ->
       if :: hasDecider -> precommit(committed); end(OWN, branch[OWN]) :: else fi;
       outcome[t] = (branch[OWN] == aborted -> aborted : committed);
       printf("client %d asks for the decision\n", t)
     }
  :: d_step { d == 0 && outcome[t] == none -> outcome[t] = aborted }
  :: d_step {
       outcome[t] != none && IS_RUNNING(OWN) ->
       end(OWN, outcome[t]);
       printf("database %d ends the branch of client %d\n", d, t)
     }
  od
}

inline restart(b) {
  isRecovered[b] = branch[b] == prepared;
  end(b, (IS_OPEN(b) -> aborted : branch[b]))
}

proctype database(byte d) {
  do
  /* The server refuses the helper's read of a recovered branch's row. The conflicts with other rows are left out, as if it had none. */
  :: d_step {
       !LOCKS(d) && helper[d] != live && (!HAS_RECOVERED(d) || HELPER_SKIPS_ROWS) ->
       helper[d] = live;
       printf("database %d gets a helper\n", d)
     }
  :: d_step {
       helper[d] != none && (!(pins[B(0, d)] || pins[B(1, d)]) || RETIRE_PINNED || OPERATOR_ENDS_HELPER) ->
       helper[d] = none; followsHelper[B(0, d)] = false; followsHelper[B(1, d)] = false;
       printf("database %d loses its helper\n", d)
     }
  :: d_step {
       RESTARTS && !hasRestarted ->
       hasRestarted = true; helper[d] = (helper[d] == none -> none : recovered);
       restart(B(0, d)); restart(B(1, d));
       printf("database %d restarts\n", d)
     }
  od
}

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p12, never_both;

#define CHECK(isChecked, name, holds) name = !isChecked || holds; assert(name); name = false

proctype monitor() {
  do
  :: d_step {
       CHECK(CHECK_P12, p12, P12);
       CHECK(CHECK_NEVER_BOTH, never_both, !(BOTH && !beganLate[0] && !beganLate[1]))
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
    if :: isReport = true :: skip fi;
    if :: hasInnodb = true :: skip fi;
    if :: hasDecider = true :: skip fi;
    run session(0, 0); run session(0, 1); run session(1, 0); run session(1, 1); run database(0); run database(1); run monitor()
  }
}
