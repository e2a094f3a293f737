/* A search is configured at run time, as in ../options.pml. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define REPORT_BEFORE_PREPARE        (variant == 1)
#define ROLLBACK_AFTER_REPORT        (variant == 2)
#define OMIT_BRANCHES_BELOW          (variant == 3)
#define LIST_BELOW_FAILED_CALL       (variant == 4)
#define NAME_BY_SLOT                 (variant == 5)
#define COMMIT_EVERY_BRANCH          (variant == 6)
#define MATCH_BY_SLOT                (variant == 7)
#define MATCH_BY_SERVICE             (variant == 8)
#define NO_ROW_FOR_EMPTY_LIST        (variant == 9)
#define FREE_LOCK_MEANS_ABORT        (variant == 10)
#define LOCK_OUTLIVES_BRANCH         (variant == 11)
#define MISSING_ROW_LISTS_NOTHING    (variant == 12)
#define INQUIRY_FROM_MEMORY          (variant == 13)
#define ROLLBACK_WITHOUT_PROOF       (variant == 14)
#define DELETE_ON_LISTING            (variant == 15)
#define SKIP_SERVICE_BELOW           (variant == 16)
#define CALL_UNCLAIMED               (variant == 17)
#define UNSIGNED_TICKET              (variant == 18)
#define TICKET_NEVER_EXPIRES         (variant == 19)
#define UNNAMED_SERVICE_JOINS        (variant == 20)
#define ONE_CLUSTER_ID               (variant == 21)
#define CLUSTER_ID_AS_CLAIM          (variant == 22)

/* The scenario: what may happen. */
#define CLEAN_UP                     (scenario & 1)
#define SECOND_CALL                  (scenario & 2)
#define FOUR_EXECUTIONS              (scenario & 4)     /* otherwise three */
#define SHARED_SERVER                (scenario & 8)     /* each service also lists the branches of the other */
#define UNKNOWN_SERVICE              (scenario & 16)    /* service 1 may be missing from the caller's `resources` */
#define OTHER_APPLICATION            (scenario & 32)    /* it has the same issuer id, or a copy of the tables */
#define FAILOVER                     (scenario & 64)    /* recovery may read the row from a promoted standby that lacks it */
/* Each of these drops one assumption. */
#define LATE                         (scenario & 128)   /* an execution may begin, or stay prepared, `keepMs` late */
#define SERVICE_RESTORED             (scenario & 256)   /* a branch that had committed is prepared again */
#define TABLES_RECREATED             (scenario & 512)
#define COPY_WITH_SAME_ISSUER        (scenario & 1024)
#define NUMBERS_COLLIDE              (scenario & 2048)

/* The assertions that a search checks. */
#define CHECK_P1                     (checked & 1)
#define CHECK_P7                     (checked & 2)
#define CHECK_P8                     (checked & 4)
#define CHECK_REPORTED               (checked & 8)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_REPEATS          (checked & 16)
#define CHECK_NEVER_COMMITS_BELOW    (checked & 32)
#define CHECK_NEVER_SKIPS_CALL       (checked & 64)
#define CHECK_NEVER_REUSES_SLOT      (checked & 128)
#define CHECK_NEVER_OUTLIVES_ROW     (checked & 256)
#define CHECK_NEVER_FENCES           (checked & 512)

byte variant;
unsigned scenario : 12;
unsigned checked : 10;
