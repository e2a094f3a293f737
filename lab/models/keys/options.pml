/* A search is configured at run time, as in ../options.pml. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define KEY_ONLY_READ         (variant == 1)
#define KEY_AFTER_SAVEPOINT   (variant == 2)
#define PREPARE_RELEASES_KEY  (variant == 3)
#define KEY_BEFORE_WORK       (variant == 4)
#define KEY_AFTER_WORK        (variant == 5)
#define RESULT_AFTER_COMMIT   (variant == 6)
#define REPEAT_ONLY_READS     (variant == 7)

/* The scenario: what may happen. */
#define SYNCHRONOUS           (scenario & 1)     /* the home has a synchronous standby, and fails over to it */
/* Each of these drops one assumption. */
#define KEY_EXPIRES           (scenario & 2)
#define FAILOVER_LOSES_KEY    (scenario & 4)

/* The assertions that a search checks. */
#define CHECK_P11             (checked & 1)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_REPEATS   (checked & 2)
#define CHECK_NEVER_TAKES_OVER (checked & 4)

byte variant, scenario, checked;
