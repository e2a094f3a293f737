mtype = {
  none, open, prepared, committed, aborted, readOnly,   /* a branch, or the decision row */
  working, voted, joined, failed,                       /* an execution. The report of a `joined` or `failed` one has left */
  first, nested, second                                 /* a call */
};

/* The caller makes the `first` call to service 0, whose handler makes the `nested` call to service 1. The `second` goes to service 1. */
typedef Execution {
  mtype call = none;
  mtype phase = none;
  mtype branch = none;
  unsigned slot : 2;
  unsigned parent : 2;          /* the execution that made a nested call */
  unsigned below : 4;           /* the set of executions whose reports this one has accepted */
  bit hasWritten
};

Execution executions[4];
unsigned count : 3;

/* The caller. */
mtype deciding = none;          /* the deciding branch */
mtype awaited = none;           /* the call whose response it waits for */
bit sentFirst, sentSecond;
bit isSlotTaken;                /* the report of the first call has used the slot of the nested one */
bit lacksService;               /* service 1 is not in `resources`, and so not in the ticket */
unsigned listed : 4;            /* the set of branch numbers for the commit row */
unsigned accepted : 4;          /* only for the properties: the set of executions whose success the callback has seen */

/* The deciding database. */
mtype row = none;
bit isClaimed, isLocked;
bit isProven;                   /* the abort row has replaced no commit row */
bit watermark;                  /* it is past the txid */
bit isRecreated;

/* What any process has learned. It may act on that at any later time, or never. */
unsigned abandoned : 4;         /* the set of branch numbers that a caller or a service rolls back by itself */
bit foundCommit, foundAbort;    /* by an inquiry */
bit rowWasRead;
bit mayRollBack;                /* every branch of the txid */
bit isForeign;                  /* the last scan reports the branches */
bit confirmed[2];               /* by service */

bit isOver;                     /* the last scan has run */

#define E executions[e]
#define BIT(n) (1 << (n))
#define ANY(holds) (holds(0) || holds(1) || holds(2) || holds(3))
#define ALL(holds) (holds(0) && holds(1) && holds(2) && holds(3))

#define SERVICE(e) (executions[e].call != first)
/* An execution's index stands for its random number. */
#define NUMBER(e) (NAME_BY_SLOT || NUMBERS_COLLIDE -> executions[e].slot : e)
#define IS_LISTED(e) ((listed & BIT(NUMBER(e))) != 0)
#define IS_ACCEPTED(e) ((accepted & BIT(e)) != 0)
#define IS_PREPARED(e) (executions[e].branch == prepared)

/* Sets of branch numbers, as in a report. Only the first call has one below it, so the first execution is below no other. */
#define OWN(e) (executions[e].hasWritten -> BIT(NUMBER(e)) : 0)
#define OWN_IF_BELOW(e, f) ((executions[e].below & BIT(f)) -> OWN(f) : 0)
#define BELOW(e) (OWN_IF_BELOW(e, 1) | OWN_IF_BELOW(e, 2) | OWN_IF_BELOW(e, 3))
