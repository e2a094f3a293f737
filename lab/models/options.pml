/* A search is configured at run time, so that one compiled verifier serves all searches. The runner reads these
 * definitions, and passes the numbers in the environment. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define COMMIT_BEFORE_VOTES               (variant == 1)
#define SECOND_DECISION_WINS              (variant == 2)
#define ANSWER_BEFORE_ABORT_IS_LOGGED     (variant == 3)
#define ANSWER_BEFORE_COMMIT_IS_LOGGED    (variant == 4)
#define ROLLBACK_AFTER_UNANSWERED_COMMIT  (variant == 5)
#define FORGET_UNACKNOWLEDGED             (variant == 6)
#define COMMIT_BEHIND_WATERMARK           (variant == 7)
#define ABORT_BEHIND_WATERMARK            (variant == 8)
#define FIXED_LOG_ID                      (variant == 9)
#define NO_CREATION_TIME                  (variant == 10)
#define UNMARKED_TXID                     (variant == 11)
#define SHARED_ISSUER                     (variant == 12)
#define TXID_TIME_DECREASES               (variant == 13)
#define PREPARE_BEFORE_CLAIM              (variant == 14)
#define CONFIRM_BEFORE_CLAIM_IS_LOGGED    (variant == 15)
#define RECLAIM_CONFIRMED_SPAN            (variant == 16)
#define CLAIM_FILLS_GAP                   (variant == 17)
#define LATE_CLAIM_LOWERS_START           (variant == 18)
#define LATE_CLAIM_LOWERS_END             (variant == 19)
#define CLAIM_IGNORES_LOG_ID              (variant == 20)
#define REOFFER_UNANSWERED_CLAIM          (variant == 21)
#define PRESUME_FOREIGN                   (variant == 22)
#define COMMIT_FOREIGN                    (variant == 23)
#define ABORT_FOREIGN                     (variant == 24)
#define FORGOTTEN_FOREIGN                 (variant == 25)
#define PRESUME_GUARDED                   (variant == 26)
#define COMMIT_GUARDED                    (variant == 27)
#define ABORT_GUARDED                     (variant == 28)
#define FORGOTTEN_GUARDED                 (variant == 29)
#define PRESUME_LIFTED                    (variant == 30)
#define COMMIT_LIFTED                     (variant == 31)
#define ABORT_LIFTED                      (variant == 32)
#define FORGOTTEN_LIFTED                  (variant == 33)
#define RESTORE_KEEPS_CLAIMS              (variant == 34)
#define RESTORE_KEEPS_LOG_ID              (variant == 35)

/* The scenario: what may happen. */
#define LEGACY                   (scenario & 1)     /* the txid has no marker, and its client makes no claims */
#define LOSS                     (scenario & 2)
#define TWIN                     (scenario & 4)     /* a new, empty log; after a loss, this is a wiped fleet */
#define COPY                     (scenario & 8)     /* a raw copy starts without a guard */
#define RESTORE                  (scenario & 16)
#define EVICTION                 (scenario & 32)
#define THREE_LOGS               (scenario & 64)    /* otherwise two */
#define EARLIER_SPAN             (scenario & 128)   /* three txid times, the transaction's in the middle */
#define TWO_LATER_SPANS          (scenario & 256)   /* three txid times, the transaction's first */
/* Each of these drops one assumption. */
#define COPY_WHILE_UNDECIDED     (scenario & 512)
#define CLAIM_REACHES_COPY       (scenario & 1024)
#define LEGACY_BESIDE_OLDER_LOG  (scenario & 2048)
#define LEGACY_BEFORE_FIRST_LOG  (scenario & 4096)
#define CLOCK_AHEAD              (scenario & 8192)
#define UNCOMMITTED_TAIL         (scenario & 16384)

/* The assertions that a search checks. */
#define CHECK_P1                 (checked & 1)
#define CHECK_P2                 (checked & 2)
#define CHECK_P5                 (checked & 4)
#define CHECK_P7                 (checked & 8)
#define CHECK_P8                 (checked & 16)
#define CHECK_P9                 (checked & 32)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_COMMITS      (checked & 64)
#define CHECK_NEVER_ABORTS       (checked & 128)
#define CHECK_NEVER_FORGETS      (checked & 256)
#define CHECK_NEVER_ORPHANED     (checked & 512)
#define CHECK_NEVER_GUARDED      (checked & 1024)
#define CHECK_NEVER_SECOND_LOG   (checked & 2048)

byte variant;
unsigned scenario : 16;
unsigned checked : 12;
