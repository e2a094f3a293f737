import { stdoutColors } from '../base/terminal.ts'
import type { DemoOptions } from './demo-processes.ts'
import { DemoProcesses } from './demo-processes.ts'
import { describeReport, isGood } from './report.ts'
import { StopRequest } from './stop-request.ts'
import { LineView, TerminalView, type View } from './view.ts'

/**
 * Runs the demo and returns the exit code: 0 when every guarantee held. However it ends, no process and no directory
 * remains.
 */
export async function runDemo(options: DemoOptions): Promise<number> {
  const live = process.stdout.isTTY === true && !options.json
  const view: View = live ? new TerminalView(process.stdout) : new LineView(process.stderr)
  const stop = new StopRequest(live, () => view.say('stopping'))
  const processes = new DemoProcesses(options, view, live)
  try {
    await processes.setUp(stop)
    await processes.run(stop)
    const { report, found } = await Promise.race([processes.end(), stop.forced])
    view.close()
    if (!options.json) console.log(describeReport(report, found, processes.faults, stdoutColors))
    await processes.tearDown()
    if (options.json) console.log(JSON.stringify(report))
    return isGood(report) ? 0 : 1
  } catch (error) {
    view.close()
    if (stop.requested) return 130
    throw error
  } finally {
    view.close()
    await processes.tearDown()
    stop.dispose()
  }
}
