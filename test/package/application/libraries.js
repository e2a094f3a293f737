// Every other import path that needs no optional package. Using the namespaces keeps a bundler from dropping them.
import * as http from 'concordat/http'
import * as joining from 'concordat/joining'
import * as kv from 'concordat/kv'
import * as messages from 'concordat/messages'
import * as mongodb from 'concordat/mongodb'
import * as mongoose from 'concordat/mongoose'
import * as mysql from 'concordat/mysql'
import * as participant from 'concordat/participant'
import * as raft from 'concordat/raft'
import * as saga from 'concordat/saga'
import * as testing from 'concordat/testing'

for (const library of [http, joining, kv, messages, mongodb, mongoose, mysql, participant, raft, saga, testing]) {
  if (Object.keys(library).length === 0) throw new Error('an import path exports nothing')
}
