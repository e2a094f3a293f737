/** Whether this is `npm run test:long`. `npm test` runs fewer seeds, and leaves out tests of random kills. */
export const isLongRun = process.env.CONCORDAT_TESTS === 'long'

/** The step of tests that crash at each of many places. The long run skips none. */
export const CRASH_STRIDE = isLongRun ? 1 : 13
