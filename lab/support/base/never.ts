/**
 * A time limit that no test reaches. To prove that something happens before a limit, set the limit to this value instead of
 * measuring the time: code that waits for the limit then hangs, and a slow machine does not fail the test.
 */
export const NEVER_MS = 3_600_000
