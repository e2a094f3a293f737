// npm runs this after `npm install` or `npm ci` in a checkout, also when a program installs Concordat from a git URL: the package
// needs `dist` and `bin`. As a `prepare` script it would do the same, but each installer would have to allow it.
import { ensureBuilt } from './lib/prepare.ts'

ensureBuilt()
