export * from '../dist/if-this-file-is-missing/run-npm-pack-in-a-clone-and-install-the-tarball.js'
export * from '../dist/exports/mongoose.js'
