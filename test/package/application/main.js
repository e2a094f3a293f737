// Has no top-level await, so that it can also be bundled as CommonJS.
import { Concordat } from 'concordat'
import { sagas } from 'concordat/saga'
import { book, connect } from './databases.js'
import './libraries.js'

async function main() {
  const { concordat, resources } = connect()
  await sagas(concordat, { name: 'test', database: resources[0] }).close()
  await book({ concordat, resources }, 'deciding')
  await concordat.close()

  const embedded = await Concordat.embedded({ data: `./decisions-${process.pid}`, resources })
  await book({ concordat: embedded, resources }, 'embedded')
  await embedded.close()
  console.log('done')
}

main()
