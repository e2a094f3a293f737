/* A search is configured at run time, as in ../options.pml. */

/* Variants. 0 is the design; each other number weakens one rule. */
#define NO_HELPER               (variant == 1)
#define DECIDER_WITHOUT_HELPER  (variant == 2)
#define READER_ENDS_AT_VOTE     (variant == 3)
#define RETIRE_PINNED           (variant == 4)
#define HELPER_UNCHECKED        (variant == 5)
#define PIN_AFTER_CHECK         (variant == 6)
#define RECOVERED_HELPER_COUNTS (variant == 7)
#define HELPER_SKIPS_ROWS       (variant == 8)
#define LOCKS_UNFENCED          (variant == 9)

/* The scenario: what may happen. */
#define RESTARTS                (scenario & 1)
/* This drops an assumption. */
#define OPERATOR_ENDS_HELPER    (scenario & 2)

/* The assertions that a search checks. */
#define CHECK_P12               (checked & 1)
/* These must fail: the counterexample shows that the state is reachable. */
#define CHECK_NEVER_BOTH        (checked & 2)

byte variant, scenario, checked;
