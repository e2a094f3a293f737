/* `holding`: the deciding branch has inserted the commit row. `visible`: its COMMIT waits for the synchronous standby. */
mtype = { none, open, holding, visible, prepared, committed, aborted, sent, done, refused };

/* The decision tables under one identity. A restart, a failover, a copy or a restore makes the next element. */
typedef Tables {
  bit isLive;
  unsigned server : 2;
  unsigned id : 2;              /* `History.tables` */
  unsigned timeline : 2;
  bit hasClaim;
  unsigned claimId : 2;         /* the history that the claim records */
  unsigned claimTimeline : 2;
  bit watermark;                /* it is past the txid */
  bit isProven;                 /* the abort row holds in every history */
  /* Any number of inquiries run, and each may stall for ever. So these never become false. */
  bit mayPresume;               /* an inquiry has found a valid claim or a proven abort row */
  bit foundAbort;               /* such an inquiry has found an abort row, and reads the watermark next */
  /* Only for the properties. */
  bit hasWork;                  /* the deciding branch's work is here */
  mtype row = none
};

Tables tables[3];
unsigned tablesCount : 2;

mtype deciding = none;          /* the deciding branch. It stays `committed` if its server is lost */
unsigned at : 2;                /* the tables of its session */
mtype branch[2] = open;

/* The client. */
unsigned expected : 2;          /* the issuer's log id */
bit isOffered;                  /* the expected tables have recorded the claim */
bit isClaimed, isForeign, prepareSent, voted[2], commitSent, gaveUp;
bit wasRefused;                 /* the server has refused the COMMIT, or has terminated the session inside the transaction */
mtype insert = none;

/* What any process has learned. It may act on that at any later time. */
bit saidCommitted, saidAborted, saidForgotten;
bit presumed, misjudged;

/* The cleaners: one has read the commit row; one has found no branch in that database. */
bit rowWasRead, listed[2];

#define ANY_BRANCH(state) (branch[0] == state || branch[1] == state)
#define BOTH_BRANCHES(state) (branch[0] == state && branch[1] == state)
#define ANY_TABLES(holds) (holds(0) || holds(1) || holds(2))
#define RUNNING (deciding == open || deciding == holding)
#define HAS_ENDED (deciding == committed || deciding == aborted)
#define LOCKED(t) (deciding == holding && at == t)

#define SAME_ID(t) (tables[t].claimId == tables[t].id || PRESUME_AFTER_RESTORE)
#define SAME_TIMELINE(t) (tables[t].claimTimeline == tables[t].timeline || SYNCHRONOUS || PRESUME_AFTER_FAILOVER)
#define VALID_CLAIM(t) (tables[t].hasClaim && SAME_ID(t) && SAME_TIMELINE(t))
