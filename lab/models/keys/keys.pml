/* Idempotency keys: three calls with one key, whose home is database 0. The commit protocol is atomic here, as the other models show.
 * docs/internals/models.md lists the abstractions and bounds; checks.ts lists the searches and their expected results. */

#include "options.pml"

#define NOBODY 0

/* A call's branch in the home. `visible`: its COMMIT waits for the synchronous standby. */
mtype = { none, working, repeating, prepared, decided, visible, committed, repeated, aborted };

/* By the number of the call, from 1. A call's result is its number. */
mtype branch[4] = none;
byte found[4];                  /* the result that its reservation has read */
bit hasAnswered[4];
byte answer[4];

/* The key in the home. */
byte holder;                    /* the call that has locked it */
bit hasRow;
byte result;

/* `decided`: the decision is durable, and the branch is still prepared. */
#define TOOK_EFFECT(c) (branch[c] == decided || branch[c] == committed)
#define IS_TRUE(c) (!hasAnswered[c] || (answer[c] != NOBODY && TOOK_EFFECT(answer[c])))
#define P11 (TOOK_EFFECT(1) + TOOK_EFFECT(2) + TOOK_EFFECT(3) <= 1 && IS_TRUE(1) && IS_TRUE(2) && IS_TRUE(3))

inline unlock() {
  holder = (holder == c -> NOBODY : holder)
}

inline commitRow() {
  hasRow = hasRow || !KEY_AFTER_WORK;
  result = (KEY_AFTER_WORK || RESULT_AFTER_COMMIT -> result : c);
  unlock()
}

/* The standby receives commits in order. */
inline replicate(other) {
  branch[other] = (branch[other] == visible -> committed : branch[other])
}

/* A call may stop at any step. Then recovery takes the steps that end its branch. */
proctype call(byte c) {
  do
  :: d_step {
       branch[c] == none && holder == NOBODY ->
       branch[c] = (hasRow -> repeating : working); found[c] = result;
       holder = (KEY_ONLY_READ -> NOBODY : c);
       if :: KEY_BEFORE_WORK -> hasRow = true :: else fi;
       printf("client %d reserves the key\n", c)
     }
  :: d_step {
       KEY_AFTER_SAVEPOINT && branch[c] == working && holder == c ->
       unlock(); printf("client %d rolls back to a savepoint\n", c)
     }
  :: d_step {
       branch[c] == working || branch[c] == repeating || branch[c] == prepared ->
       branch[c] = aborted; unlock(); printf("client %d is rolled back\n", c)
     }

  /* The home is the only database, or the deciding one. */
  :: d_step {
       branch[c] == working ->
       branch[c] = (SYNCHRONOUS -> visible : committed); commitRow(); printf("client %d commits in one phase\n", c)
     }
  :: d_step { branch[c] == visible -> branch[c] = committed; printf("database 0: the standby has the commit of client %d\n", c) }

  /* Coordinators or another branch decide. */
  :: d_step {
       branch[c] == working ->
       branch[c] = prepared; printf("client %d prepares\n", c);
       if :: PREPARE_RELEASES_KEY -> unlock() :: else fi
     }
  :: d_step { branch[c] == prepared -> branch[c] = decided; printf("client %d gets the decision to commit\n", c) }
  :: d_step { branch[c] == decided -> branch[c] = committed; commitRow(); printf("client %d commits its prepared branch\n", c) }

  :: d_step {
       branch[c] == committed && (KEY_AFTER_WORK || RESULT_AFTER_COMMIT) && result != c ->
       hasRow = true; result = c; printf("client %d stores its result\n", c)
     }
  :: d_step { TOOK_EFFECT(c) && !hasAnswered[c] -> hasAnswered[c] = true; answer[c] = c; printf("client %d returns its result\n", c) }
  :: d_step {
       branch[c] == repeating ->
       if :: !REPEAT_ONLY_READS -> replicate(1); replicate(2); replicate(3) :: else fi;
       branch[c] = repeated; unlock(); hasAnswered[c] = true; answer[c] = found[c];
       printf("client %d returns the stored result %d\n", c, found[c])
     }
  od
}

/* Open branches end with their server, and prepared ones survive. */
inline loseSession(c) {
  if
  :: branch[c] == visible -> branch[c] = aborted; hasRow = false; result = NOBODY
  :: branch[c] == working || branch[c] == repeating -> branch[c] = aborted; holder = (holder == c -> NOBODY : holder)
  :: else
  fi
}

proctype home() {
  do
  :: d_step { SYNCHRONOUS -> loseSession(1); loseSession(2); loseSession(3); printf("database 0 fails over to its standby\n") }
  :: d_step { KEY_EXPIRES && hasRow && holder == NOBODY -> hasRow = false; result = NOBODY; printf("cleaner deletes the key\n") }
  /* The other databases keep their parts of the work. */
  :: d_step {
       FAILOVER_LOSES_KEY && hasRow ->
       loseSession(1); loseSession(2); loseSession(3); hasRow = false; result = NOBODY;
       printf("database 0 fails over to a standby that lacks the key\n")
     }
  od
}

/* The verifier prints the name of the variable, which tells the runner which assertion failed. */
bit p11, never_repeats, never_takes_over;

#define CHECK(isChecked, name, holds) name = !isChecked || holds; assert(name); name = false

proctype monitor() {
  do
  :: d_step {
       CHECK(CHECK_P11, p11, P11);
       CHECK(CHECK_NEVER_REPEATS, never_repeats, !(branch[2] == repeated && answer[2] == 1));
       CHECK(CHECK_NEVER_TAKES_OVER, never_takes_over, !(branch[1] == aborted && answer[3] == 2))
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
    run call(1); run call(2); run call(3); run home(); run monitor()
  }
}
