/**
 * Memoizes the first success of `work`, regardless of later arguments. After a failure, the next call tries again with
 * its own arguments.
 */
export function once<Given extends unknown[], T>(
  work: (...given: Given) => Promise<T>,
): (...given: Given) => Promise<T> {
  let made: Promise<T> | undefined
  return (...given) => {
    if (made !== undefined) return made
    const attempt = work(...given)
    made = attempt
    attempt.catch(() => {
      made = undefined
    })
    return attempt
  }
}
