/* The state, and the predicates on it. */

mtype = { none, open, prepared, committed, aborted, forgotten, given_up, backup, live, lost, guarded, lifted };

typedef Log {
  mtype status = none;
  mtype record = none;           /* the transaction's applied decision */
  mtype guard = none;            /* whether a guard, or a lifted one, covers the txid */
  byte claims;                   /* the set of claims sent to this log; each may be applied late, again, or never */
  unsigned id : 2;
  unsigned firstId : 2;          /* history: its id before any restore */
  unsigned from : 2;             /* the issuer's span in the ledger: from <= time < before */
  unsigned before : 2;
  bit predates;                  /* created before the txid's time */
  bit watermark;                 /* the watermark has passed the txid */
  bit commitProposed;            /* records that are in the log, but not committed */
  bit abortProposed;
  bit home                       /* history: the transaction was begun against this log, and nothing of it is missing */
}

Log log[3];
byte logCount = 1;
mtype branch[2] = open;

/* The client. Txid times are 0, 1 and 2. The issuer's other transactions appear only through their claims. */
unsigned txidTime : 2;
unsigned knownId : 2;
unsigned claimFrom : 2;          /* where the next claim starts */
unsigned offeredBefore : 2;      /* the end of all spans that may have reached a log */
byte confirmations;              /* the set of claims whose confirmation was sent */
bit begun, claimed;
bit commitSent;                  /* an attempt is unanswered; it may reach any log, at any time, repeatedly */

/* Answers. Client and resolver may act on an answer at any later time, also after its log was lost. */
bit saidCommitted;
/* The first cause of a rollback: the answer `aborted` or `forgotten`, or a client that has `given_up` without a
 * decision. A second cause would permit nothing new. */
mtype rollback = none;
#define ROLL_BACK(cause) rollback = (rollback == none -> cause : rollback)

/* History, for the properties and assumptions only. */
bit everCommitted, everAborted;
bit misjudged;                   /* a log other than the transaction's home has judged it */

/* The log of the running `fleet` process. */
#define me  (_pid - 1)
#define L   log[me]

#define ANY_BRANCH(state)     (branch[0] == state || branch[1] == state)
#define BOTH_BRANCHES(state)  (branch[0] == state && branch[1] == state)
#define ANY_LOG(test)         (test(0) || test(1) || test(2))

/* Sets of claims are bit masks. A client that sends a claim may have sent the shorter ones with the same start. */
#define CLAIM(start, end)     (1 << (start + end * (end - 1) / 2))
#define CLAIMS_UP_TO(start, end) \
  ((start < 1 -> CLAIM(start, 1) : 0) | (start < 2 && end >= 2 -> CLAIM(start, 2) : 0) | CLAIM(start, end))
#define EACH_CLAIM(set)       (set(0, 1) | set(0, 2) | set(0, 3) | set(1, 2) | set(1, 3) | set(2, 3))
#define COVERS(start, end)    (start <= txidTime && txidTime < end)
#define JUDGED_BY_TIME        (LEGACY || UNMARKED_TXID)
#define LOOKS_BEGUN           (begun && !CLOCK_AHEAD)    /* the txid's time is before a coordinator's clock */

#define LIVE(l)       (log[l].status == live)
#define OWNS(l)       (JUDGED_BY_TIME -> log[l].predates : COVERS(log[l].from, log[l].before))
#define KNOWS(l)      (LIVE(l) && (log[l].record != none || OWNS(l)))
#define LIVE_HOME(l)  (LIVE(l) && log[l].home)
#define GUARDS(l)     (LIVE(l) && log[l].record == none && log[l].guard != none)

/* Whether a log may act on a txid that it has no record of. The arguments are the variants that skip a condition. */
#define MAY_JUDGE(l, ifForeign, ifGuarded, ifLifted) \
  (LIVE(l) && log[l].record == none && (OWNS(l) || ifForeign) && \
   (log[l].guard != guarded || ifGuarded) && (log[l].guard != lifted || ifLifted))
