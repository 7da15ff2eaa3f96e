// kafkajs on a secured broker; secure/doc.go describes the arguments.
const { readFileSync } = require('fs')
const { setTimeout: sleep } = require('timers/promises')
// @ts-expect-error: it is found through NODE_PATH
const { Kafka, logLevel } = require('kafkajs')

async function main() {
  const [addr, name, rounds, ca, keystore, mechanism, secret] = process.argv.slice(2)
  const own = keystore ? readFileSync(keystore) : undefined
  const login = { mechanism, username: name, password: secret, oauthBearerProvider: async () => ({ value: secret }) }
  const kafka = new Kafka({
    brokers: [addr], logLevel: logLevel.ERROR, connectionTimeout: 30000,
    ssl: { ca: readFileSync(ca), key: own, cert: own }, sasl: mechanism ? login : undefined,
    reauthenticationThreshold: 1000, // the default exceeds the lifetime of a login here
  })
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: name, maxWaitTimeInMs: 500 })
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: name, fromBeginning: true })
  let read = 0
  await consumer.run({
    /** @param {{message: {value: Buffer}}} payload */
    eachMessage: async ({ message }) => {
      console.log(message.value.toString())
      read++
    },
  })
  for (let first = 0; first < 10 * Number(rounds); first += 10) {
    await producer.send({ topic: name, messages: Array.from({ length: 10 }, (_, i) => ({ value: String(first + i) })) })
    do await sleep(200); while (read < first + 10)
  }
  await consumer.disconnect()
  await producer.disconnect()
}

main().then(() => process.exit(0), error => { console.error(error); process.exit(1) })
