// Wine from Debian unstable. That of Debian 12 lacks the memory functions which V8 needs since Node.js 24.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { hasProgram, installPackages } from './debian.ts'
import { run, unstableApt } from './unstable.ts'

/** Enough for console programs, with the C library that Wine was built for. */
const PACKAGES = ['wine64', 'libwine', 'wine-common', 'libz-mingw-w64', 'libc6', 'libgcc-s1', 'libunwind8', 'liblzma5']
const FOLDER = join(CACHE, 'wine')
/** The programs contain the folder's path, so it can't be renamed, and this file says that it is complete. */
const MARK = join(FOLDER, '.complete')
const LIBRARIES = join(FOLDER, 'usr/lib/x86_64-linux-gnu')

export const WINE_LOADER = join(LIBRARIES, 'wine/wine')
export const WINE_SERVER = join(LIBRARIES, 'wine/wineserver')
export const WINE_LIBRARIES = join(LIBRARIES, 'wine/x86_64-windows')

export function hasWine(): boolean {
  return existsSync(MARK)
}

export function unpackWine(): void {
  if (!hasProgram('patchelf')) installPackages(['patchelf'])
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER, { recursive: true })
  unstableApt('apt-get', ['download', ...PACKAGES], FOLDER)
  for (const archive of readdirSync(FOLDER)) {
    run('dpkg-deb', ['-x', archive, '.'], FOLDER)
    rmSync(join(FOLDER, archive))
  }
  // Wine starts these programs itself, so a script could not choose their dynamic loader.
  for (const program of [WINE_LOADER, WINE_SERVER]) {
    const loader = join(LIBRARIES, 'ld-linux-x86-64.so.2')
    run('patchelf', ['--set-interpreter', loader, '--force-rpath', '--set-rpath', LIBRARIES, program])
  }
  addZlib()
  writeFileSync(MARK, '')
}

/** Debian's installation script does the same. Wine loads a library of its own only if this signature follows the DOS header. */
function addZlib(): void {
  const library = readFileSync(join(FOLDER, 'usr/x86_64-w64-mingw32/lib/zlib1.dll'))
  library.write('Wine builtin DLL'.padEnd(32, '\0'), 64, 'latin1')
  writeFileSync(join(WINE_LIBRARIES, 'zlib1.dll'), library)
}
