/**
 * Remembers the first success of `work`, whatever later calls bring; a failure is forgotten, so the next call tries again
 * with what it brings itself.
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
