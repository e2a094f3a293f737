require('../../dist/if-this-file-is-missing/run-npm-pack-in-a-clone-and-install-the-tarball.cjs')
module.exports = require('../../dist/commonjs/exports/mongoose.js')
