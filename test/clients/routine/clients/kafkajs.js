// kafkajs in the routine; routine/doc.go says what it reads and prints.
const readline = require('readline')
const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = require('kafkajs')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy') // franz-go's default

const [, , mode, addrs, clientId, ...rest] = process.argv
const logCreator = () => entry => console.error(JSON.stringify(entry.log)) // The default writes to the standard output.
const kafka = new Kafka({ clientId, brokers: addrs.split(','), logLevel: logLevel.WARN, logCreator })

async function produce() {
  const producer = kafka.producer({ idempotent: rest[0] === 'idempotent' })
  await producer.connect()
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const topicMessages = []
    for (const words = line.split(' '); words.length > 0; ) {
      const [topic, partition, key, value] = words.splice(0, 4)
      topicMessages.push({ topic, messages: [{ partition: Number(partition), key, value }] })
    }
    const values = topicMessages.map(entry => entry.messages[0].value)
    producer.sendBatch({ topicMessages }).then(
      () => values.forEach(value => console.log(`ok ${value}`)),
      error => values.forEach(value => console.log(`failed ${value} ${error}`)),
    )
  }
  await producer.disconnect()
}

async function consume(groupId, ...topics) {
  const consumer = kafka.consumer({ groupId })
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
  await consumer.connect()
  await consumer.subscribe({ topics, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ topic, partition, message }) => console.log(`record ${topic} ${partition} ${message.offset} ${message.value}`),
  })
  await new Promise(resolve => process.stdin.on('end', resolve).resume())
  await consumer.disconnect()
}

function fail(error) {
  console.error(error)
  process.exit(1)
}

const run = mode === 'produce' ? produce() : consume(...rest)
run.then(() => process.exit(0), fail)
