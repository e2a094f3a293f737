import { basename, dirname } from 'node:path'
import { type Disk, listFiles, readPieces, segmentPaths, writeDrafted } from '../../../wal/index.ts'

/** The files of a node's state. Locks and logs that were set aside earlier are left out. */
const WORTH_A_COPY = /\.(wal|aside|snap)$/

/**
 * Durably copies a data directory to one beside it, before something changes it. If setting a damaged log aside was
 * interrupted, the copy has the moved files at their original place.
 *
 * @returns the path of the copy
 */
export async function copyBeside(disk: Disk, directory: string, suffix: string): Promise<string> {
  const target = await freeName(disk, directory, suffix)
  for (const folder of ['', '/snapshots']) {
    const places = await worthACopy(disk, `${directory}${folder}`)
    if (folder !== '' && places.size === 0) continue
    await disk.makeDirectory(`${target}${folder}`)
    for (const [name, from] of places) await copyFile(disk, from, `${target}${folder}/${name}`)
  }
  return target
}

async function worthACopy(disk: Disk, folder: string): Promise<ReadonlyMap<string, string>> {
  const files = (await listFiles(disk, folder)).files.filter((name) => WORTH_A_COPY.test(name))
  const places = new Map(files.map((name) => [name, `${folder}/${name}`]))
  if (files.length === 0) return places
  return new Map([...places, ...(await segmentPaths(disk, folder))])
}

async function freeName(disk: Disk, directory: string, suffix: string): Promise<string> {
  const taken = new Set(await disk.list(dirname(directory)))
  let number = 1
  while (taken.has(`${basename(directory)}.${suffix}-${number}`)) number++
  return `${directory}.${suffix}-${number}`
}

async function copyFile(disk: Disk, from: string, to: string): Promise<void> {
  await writeDrafted(disk, to, (draft) => readPieces(disk, from, (piece) => draft.append(piece)))
}
