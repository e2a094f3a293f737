import type { Publish } from 'concordat/messages'

export const publish: Publish = async (messages) => {
  for (const { topic, body } of messages) console.log(`published ${topic} ${body}`)
}
