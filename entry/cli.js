#!/usr/bin/env node
// The `concordat` command. This file is committed, so it also exists where a package manager did not run the build.
import { existsSync } from 'node:fs'

const program = new URL('../bin/cli/main.js', import.meta.url)

if (existsSync(program)) await import(program.href)
else {
  console.error(`concordat: this installation has not been built.

Yarn 1, Bun and "npm install --ignore-scripts" do not build a package that they install from git.
Install a packed tarball instead:

  git clone <git URL> concordat
  cd concordat && npm ci && npm pack

Then add the resulting concordat-<version>.tgz to your project. See docs/operating/install.md.`)
  process.exitCode = 2
}
