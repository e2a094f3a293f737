/* A search is configured at run time, as in ../options.pml. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define DECIDE_BEFORE_VOTES          (variant == 1)
#define DECIDE_WITHOUT_ROW           (variant == 2)
#define INSERT_OUTSIDE_BRANCH        (variant == 3)
#define ROLLBACK_WITHOUT_ANSWER      (variant == 4)
#define INQUIRY_ONLY_READS           (variant == 5)
#define INQUIRY_LEAVES_NO_ROW        (variant == 6)
#define LOCK_TIMEOUT_ABORTS          (variant == 7)
#define COMMIT_ROW_ONLY_READ         (variant == 8)
#define NO_WATERMARK                 (variant == 9)
#define WATERMARK_BEFORE_ROW         (variant == 10)
#define WATERMARK_OF_OTHER_TABLES    (variant == 11)
#define DELETE_BEFORE_WATERMARK      (variant == 12)
#define LIST_BEFORE_READ             (variant == 13)
#define DELETE_BY_AGE                (variant == 14)
#define SKIP_UNLISTED_DATABASE       (variant == 15)
#define DELETE_ABORT_ROWS            (variant == 16)
#define PREPARE_UNCLAIMED            (variant == 17)
#define CLAIM_IN_ANY_TABLES          (variant == 18)
#define FORGET_UNANSWERED_CLAIM      (variant == 19)
#define INSERT_ON_ANY_SERVER         (variant == 20)
#define PRESUME_UNCLAIMED            (variant == 21)
#define PRESUME_AFTER_FAILOVER       (variant == 22)
#define PRESUME_AFTER_RESTORE        (variant == 23)
#define DELETE_CLAIM_WHILE_PREPARED  (variant == 24)
#define TERMINATED_AFTER_COMMIT      (variant == 25)
#define OWNER_PRESUMES_ABORT         (variant == 26)
#define TRUST_ANY_ABORT_ROW          (variant == 27)
#define ROLLBACK_FORGOTTEN           (variant == 28)

/* The scenario: what may happen. */
#define RESTART                      (scenario & 1)
#define SYNCHRONOUS                  (scenario & 2)     /* a synchronous standby, and the option synchronousFailover */
#define FAILOVER                     (scenario & 4)     /* an asynchronous standby is promoted; the old server may go on */
#define COPY                         (scenario & 8)     /* a raw copy of the files starts on another server */
#define RESTORE                      (scenario & 16)    /* a dump is loaded into another server */
#define RECREATE                     (scenario & 32)    /* the tables are recreated or restored on their running server */
#define TWO_FAULTS                   (scenario & 64)    /* otherwise one */
#define CLEAN_UP                     (scenario & 128)
#define FENCE                        (scenario & 4096)  /* an operator writes an abort row where no abort may be presumed */
#define RESTORE_PARTICIPANT          (scenario & 8192)  /* a restore brings back a prepared branch */
/* Each of these drops one assumption. */
#define COPY_INSIDE_LEAD             (scenario & 256)
#define RECREATE_WHILE_RUNNING       (scenario & 512)
#define TIMELINE_RETURNS             (scenario & 1024)
#define EARLY_CLAIM_DELETION         (scenario & 2048)
#define EARLY_WATERMARK              (scenario & 16384)

/* The assertions that a search checks. */
#define CHECK_P1                     (checked & 1)
#define CHECK_P3                     (checked & 2)
#define CHECK_P7                     (checked & 4)
#define CHECK_P8                     (checked & 8)
#define CHECK_P9                     (checked & 16)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_COMMITS          (checked & 32)
#define CHECK_NEVER_PRESUMES         (checked & 64)
#define CHECK_NEVER_FORGETS          (checked & 128)
#define CHECK_NEVER_SECOND_TABLES    (checked & 256)
#define CHECK_NEVER_PROVES           (checked & 512)

byte variant;
unsigned scenario : 15;
unsigned checked : 10;
