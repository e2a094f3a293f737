import { intercept, type Method, type StatementQueue, StreamWatch } from '../../sql/index.ts'

/** See `StatementSender`. */
interface Sending {
  readonly queue: StatementQueue
  readonly stream: unknown
}

/** Watches each pause of a connection in a branch, whether the application or a full stream has caused it. */
export function watchPauses(connection: object, senderOf: () => Sending | undefined): void {
  let watch: StreamWatch | undefined
  intercept(connection, 'pause', (_args, pause) => {
    const { queue, stream } = senderOf() ?? {}
    // mysql2 never sends a statement that it gets while it is idle and paused, not even after `resume`. That would also stop the rollback.
    if (queue?.isBusy === false && stream === undefined) return undefined
    // The queue does not count a stream without a listener, so that blocks the very next statement.
    watch ??= queue && new StreamWatch(queue, queue.isBusy ? undefined : () => queue.isBusy)
    watch?.progressed(true)
    watch?.start()
    return pause()
  })
  intercept(connection, 'resume', (_args, resume) => {
    watch?.stop()
    watch = undefined
    return resume()
  })
}

/** The arguments of a call, with a watch on the source of its LOAD DATA. */
export function watchInfile(args: readonly unknown[], queue: StatementQueue): readonly unknown[] {
  const statement = args[0] as { readonly infileStreamFactory?: Method } | undefined
  const factory = statement?.infileStreamFactory
  if (!factory || statement.constructor !== Object) return args
  const watch = new StreamWatch(queue)
  const infileStreamFactory = (path: string): object => {
    const source: object = factory(path)
    watch.progressed(true)
    watch.start()
    intercept(source, 'emit', ([event], emit) => {
      if (event === 'data') watch.progressed()
      // The driver pauses the source while the server does not read.
      else if (event === 'pause' || event === 'resume') watch.progressed(event === 'resume')
      else if (event === 'end' || event === 'error') watch.stop()
      return emit()
    })
    return source
  }
  return args.with(0, { ...statement, infileStreamFactory })
}
