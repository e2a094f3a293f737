// @module-tag search
import { testShard } from './shard.ts'

testShard(0)
