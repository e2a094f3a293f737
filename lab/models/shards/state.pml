/* `holding`: the deciding branch has inserted the commit row. */
mtype = { none, open, holding, prepared, committed, aborted, deleted };

/* A cluster id is the number of a shard, or `decide-in`. The key of a claim is represented by the cluster id that it is derived from. */
#define DECIDE_IN 3
#define KEY(id) (id == DECIDE_IN || CLAIM_UNDER_PLAIN_ISSUER -> DECIDE_IN : (ONE_KEY_FOR_ALL_SHARDS -> 0 : id))

/* Elements 0 and 1 are the client's shards. Element 2 is a copy or a restored backup of one of them. */
typedef Tables {
  bit isLive;
  unsigned shard : 2;           /* the name under which replicas use these tables */
  unsigned key : 2;             /* of the claim */
  bit isRestored;               /* the claim records another history */
  bit watermark;                /* it is past the txid */
  bit isProven;
  /* Any number of inquiries run, and each may stall for ever between its two transactions. */
  bit foundAbort;               /* an inquiry in a named cluster has found an abort row under a valid claim */
  bit foundLegacyAbort;         /* the same in the cluster `decide-in` */
  mtype claim = none;           /* `committed` or `deleted` */
  mtype row = none
};

Tables tables[3];

mtype deciding = none;          /* the deciding branch. It stays `committed` if its shard is restored */
unsigned at : 2;                /* its shard */
mtype branch[2] = open;
unsigned cluster : 2;           /* the cluster id in the gids of the branches */

/* The client. */
bit prepareSent, voted[2], commitSent, gaveUp;

/* What any process has learned. It may act on that at any later time. */
bit mayCommit, mayRollBack;
bit saidCommitted, saidAborted; /* a caller has received that outcome */
bit listed[2];                  /* a cleaner has read the commit row, and then found no branch on that server */

bit wasParticipantRestored;
/* The client, the cleaners and all other replicas have stopped, and one new replica with a list has started. */
bit isOutage;

#define ANY_BRANCH(state) (branch[0] == state || branch[1] == state)
#define BOTH_BRANCHES(state) (branch[0] == state && branch[1] == state)
#define WAS_PREPARED (voted[0] || voted[1])
#define RUNNING (deciding == open || deciding == holding)
#define LOCKED(t) (deciding == holding && at == t)
/* In an outage the other shards are down, unless the transaction is a legacy one. */
#define IS_UP(t) (tables[t].isLive && (!isOutage || LEGACY || at == t))
