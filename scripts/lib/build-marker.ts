// The empty module that each file of `entry` imports first. Node resolves all imports before it runs any code, so a package that was never
// built cannot throw an error of its own. The path of this module therefore carries the advice.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const FOLDER = 'dist/if-this-file-is-missing'
const NAME = 'run-npm-pack-in-a-clone-and-install-the-tarball'
const COMMENT = '// This package has been built. See docs/operating/install.md.\n'

export function writeBuildMarker(root) {
  mkdirSync(join(root, FOLDER))
  writeFileSync(join(root, FOLDER, `${NAME}.js`), `${COMMENT}export {}\n`)
  writeFileSync(join(root, FOLDER, `${NAME}.cjs`), COMMENT)
}
