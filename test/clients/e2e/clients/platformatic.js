// Platformatic's client; e2e/snappy_test.go says what its arguments mean.
const { Consumer, Producer, stringDeserializers, stringSerializers } = require('@platformatic/kafka')

const batchRecords = 1000

/** @param {number} offset */
const value = offset => `record ${offset} `.repeat(20)

/** @typedef {(options: {clientId: string, bootstrapBrokers: string[]}, topic: string, count: number) => Promise<number>} Action */

/** @type {Action} */
async function produce(options, topic, count) {
  const producer = new Producer({ ...options, serializers: stringSerializers, compression: 'snappy' })
  let next = 0
  while (next < count) {
    await producer.send({ messages: Array.from({ length: batchRecords }, () => ({ topic, partition: 0, value: value(next++) })) })
  }
  return next
}

/** @type {Action} */
async function consume(options, topic, count) {
  const consumer = new Consumer({ ...options, groupId: `${topic}-${process.pid}`, deserializers: stringDeserializers })
  let next = 0
  for await (const message of await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false, maxWaitTime: 200 })) {
    if (Number(message.offset) !== next || message.value !== value(next)) throw new Error(`${message.value} where ${next} belongs`)
    if (++next === count) break
  }
  return next
}

const [, , what, addr, topic, count] = process.argv
const action = what === 'produce' ? produce : consume
action({ clientId: 'e2e', bootstrapBrokers: [addr] }, topic, Number(count)).then(
  records => { console.log(records); process.exit(0) },
  err => { console.error(err); process.exit(1) },
)
