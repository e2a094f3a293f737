import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { chownRecursive, serverAccount } from './server-account.ts'
import { enterWorkspace, leaveWorkspace, workspace } from './workspace.ts'

/** Creates an empty data directory at `data`; `folder` is its parent. */
type Initialise = (folder: string, data: string) => Promise<void>

const templates = new Map<string, { readonly root: string; readonly made: Promise<string> }>()

/**
 * A new server folder with a data directory `data` in it. The first of its kind is made by `initialise` (0.6 s and
 * more); the others are copies (0.1 s). The folder counts as a user of the workspace until it is removed.
 */
export async function folderFromTemplate(kind: string, initialise: Initialise): Promise<string> {
  const space = enterWorkspace()
  try {
    const template = await templateFor(kind, initialise)
    const folder = space.folder()
    // Runs `cp`, because fs.cp takes six times as long for these thousand files.
    await promisify(execFile)('cp', ['-R', template, join(folder, 'data')])
    chownRecursive(serverAccount(), folder)
    return folder
  } catch (error) {
    leaveWorkspace()
    throw error
  }
}

function templateFor(kind: string, initialise: Initialise): Promise<string> {
  const root = workspace().path
  const known = templates.get(kind)
  if (known?.root === root) return known.made
  const made = makeTemplate(initialise)
  templates.set(kind, { root, made })
  // A failed attempt must not be cached: the cause may be gone next time.
  made.catch(() => templates.delete(kind))
  return made
}

async function makeTemplate(initialise: Initialise): Promise<string> {
  const folder = workspace().folder()
  chownRecursive(serverAccount(), folder)
  const data = join(folder, 'data')
  await initialise(folder, data)
  return data
}
