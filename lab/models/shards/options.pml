/* A search is configured at run time, as in ../options.pml. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define CHOICE_CHANGES               (variant == 1)
#define CLAIM_IN_OTHER_SHARD         (variant == 2)
#define LEGACY_CLUSTER_ID            (variant == 3)
#define CLAIM_UNDER_PLAIN_ISSUER     (variant == 4)
#define ONE_KEY_FOR_ALL_SHARDS       (variant == 5)
#define ASK_UNNAMED_SHARD            (variant == 6)
#define RECOVERY_NEEDS_ALL_SHARDS    (variant == 7)
#define PRESUME_IN_RESTORED_SHARD    (variant == 8)
#define ROLLBACK_BELOW_WATERMARK     (variant == 9)
#define PROVEN_AT_ONCE               (variant == 10)
#define PROVE_WITHOUT_CLAIM          (variant == 11)
#define PROVE_IN_OTHER_TABLES        (variant == 12)
#define TWO_CLAIM_HOLDERS            (variant == 13)
#define IGNORE_SILENT_SHARD          (variant == 14)
#define OUTCOME_INQUIRES_ANYWHERE    (variant == 15)
#define OUTCOME_TRUSTS_UNPROVEN_ROW  (variant == 16)
#define OUTCOME_IGNORES_WATERMARK    (variant == 17)
#define SKIP_UNLISTED_SERVER         (variant == 18)
#define LIST_OWN_CLUSTER             (variant == 19)
#define ROW_WITHOUT_PSEUDO_NAME      (variant == 20)
#define CLAIM_WITHOUT_PSEUDO_NAME    (variant == 21)
#define MATCH_CLAIM_BY_ISSUER        (variant == 22)
#define WATERMARK_PASSES_PREPARED    (variant == 23)

/* The scenario: what may happen. */
#define LEGACY                       (scenario & 1)     /* the client has a single deciding database, shard 0 */
#define CLEAN_UP                     (scenario & 2)
#define COPY                         (scenario & 4)     /* a raw copy of a shard, taken at any time, serves as shard 2 */
#define RESTORE                      (scenario & 8)     /* a shard is restored, and an operator may write an abort row there */
#define RESTORE_PARTICIPANT          (scenario & 16)    /* a restore brings back a prepared branch */
#define SWAPPED_NAMES                (scenario & 32)    /* a replica confuses shards 0 and 1 */
#define OUTAGE                       (scenario & 64)    /* at some time everything stops that recovery must not need */
/* Each of these drops one assumption. */
#define EARLY_WATERMARK              (scenario & 128)
#define COPY_KEEPS_NAME              (scenario & 256)
#define COPY_OUTLASTS_CLAIM          (scenario & 512)
#define OLD_RECOVERY                 (scenario & 1024)

/* The assertions that a search checks. */
#define CHECK_P1                     (checked & 1)
#define CHECK_P7                     (checked & 2)
#define CHECK_P8                     (checked & 4)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_RECOVERS_COMMIT  (checked & 8)
#define CHECK_NEVER_RECOVERS_ABORT   (checked & 16)
#define CHECK_NEVER_STRANDS          (checked & 32)

byte variant;
unsigned scenario : 11;
unsigned checked : 6;
