/* Restricts the model to the behaviors that match one trace. checker.ts replaces each printf, here and in the model, with a call of `take`.
 * The trace is a table with a row for each point in time, and a column for each sentence that a printf can print. */

bit isUnexplained;              /* the model has taken a step that the trace does not allow at this time */
bit isDue;                      /* the model must take a step before time can advance */
bit unfinished = true;
byte argument;                  /* of the last printf */
short time;
short deadline[SENTENCES];      /* the time by which the model must take the step; 0 if it need not */

#include "deciding.pml"

c_decl {
  enum { FORBIDDEN = 0, ALLOWED = -1 };     /* Any other cell allows the step, and sets its deadline. */
  static short (*table)[SENTENCES];
  static int rows, furthest;
}

c_code {
  __attribute__((constructor)) static void readTable(void) {
    fread(&rows, sizeof rows, 1, stdin);
    table = malloc(rows * sizeof *table);
    if (fread(table, sizeof *table, rows, stdin) != rows) exit(1);
  }

  static void findDue(void) {
    now.isDue = 0;
    for (int s = 0; s < SENTENCES; s++) now.isDue |= now.deadline[s] > 0 && now.deadline[s] == now.time;
  }

  static void take(int sentence) {
    now.isUnexplained |= table[now.time][sentence] == FORBIDDEN;
    now.deadline[sentence] = now.argument = 0;
    if (now.isDue) findDue();
  }

  static void advance(void) {
    if (++now.time > furthest) fprintf(stdout, "reached %d\n", furthest = now.time);
    now.unfinished = now.time < rows;
    for (int s = 0; s < SENTENCES && now.unfinished; s++) {
      short due = table[now.time][s];
      if (due > 0 && (now.deadline[s] == 0 || due < now.deadline[s])) now.deadline[s] = due;
    }
    findDue();
  }
}

/* The assertion fails if and only if the model has a behavior that matches the whole trace. */
active proctype clock() {
  do
  :: d_step { !isDue -> c_code { advance(); }; assert(unfinished) }
  od
}

/* Ends each behavior at its first unexplained step. */
never {
  do
  :: !isUnexplained
  od
}

/* What a call can observe. These steps change nothing. */
active proctype observer() {
  do
  :: d_step { tables[0].row == none -> printf("there is no row\n") }
  :: d_step { tables[0].row == committed -> printf("there is a commit row\n") }
  :: d_step { tables[0].row != committed -> printf("there is no commit row\n") }
  :: d_step { tables[0].row == aborted -> printf("there is an abort row\n") }
  :: d_step { tables[0].row == aborted && !tables[0].isProven -> printf("there is an unproven abort row\n") }
  :: d_step { tables[0].row == aborted && tables[0].isProven -> printf("there is a proven abort row\n") }
  :: d_step { tables[0].hasClaim -> printf("there is a claim\n") }
  :: d_step { !tables[0].hasClaim -> printf("there is no claim\n") }
  :: d_step { tables[0].watermark -> printf("the watermark is past the txid\n") }
  :: d_step { !tables[0].watermark -> printf("the watermark is below the txid\n") }
  :: d_step { deciding == committed -> printf("the deciding branch has committed\n") }
  :: d_step { deciding == aborted || deciding == none -> printf("the deciding branch has not committed\n") }
  :: d_step { voted[0] && voted[1] && !gaveUp -> printf("client has all votes\n") }
  :: d_step { saidCommitted -> printf("the commit is known\n") }
  :: d_step { saidAborted -> printf("the abort is known\n") }
  :: d_step { saidForgotten -> printf("the transaction is known to be forgotten\n") }
  :: d_step { saidAborted -> printf("a rollback is known to be safe\n") }
  od
}

active [2] proctype branchObserver() {
  bit i = _pid % 2;
  do
  :: d_step { branch[i] == prepared -> printf("branch %d is prepared\n", i) }
  :: d_step { branch[i] != prepared -> printf("branch %d is not prepared\n", i) }
  :: d_step { branch[i] == committed -> printf("branch %d has committed\n", i) }
  :: d_step { branch[i] == aborted -> printf("branch %d has rolled back\n", i) }
  od
}
