// kafka-node as an old client; old/doc.go says what it reads and prints.
const readline = require('node:readline')
const { promisify } = require('node:util')
// @ts-expect-error The package is found through NODE_PATH.
const kafka = require('kafka-node')

/** @typedef {{topic: string, partition: number, offset: number, key: string, value: string}} Message */

const [kafkaHost, name, ...topics] = process.argv.slice(2)
const codecs = ['none', 'gzip']

/**
 * Rejects unless the work ends within ten seconds.
 * @param {Promise<unknown>} work
 */
function bounded(work) {
  return Promise.race([work, new Promise((_, reject) => setTimeout(reject, 10000, new Error('no answer within ten seconds')))])
}

// kafka-node asks only the first node that it has connected to for metadata. If that node is just stopping, it may never get ready.
async function newProducer() {
  for (;;) {
    const producer = new kafka.Producer(new kafka.KafkaClient({ kafkaHost, clientId: name }), { requireAcks: -1, ackTimeoutMs: 30000 })
    producer.on('error', console.error)
    try {
      await bounded(new Promise(resolve => producer.once('ready', resolve)))
      return producer
    } catch (error) {
      console.error(`the producer is not ready: ${error}`)
      producer.close()
    }
  }
}

async function main() {
  const consumer = new kafka.ConsumerGroup(
    { kafkaHost, id: name, groupId: name, fromOffset: 'earliest', autoCommitIntervalMs: 500, sessionTimeout: 10000 }, topics)
  consumer.on('message', (/** @type {Message} */ m) => console.log(`record ${m.topic} ${m.partition} ${m.offset} ${m.key} ${m.value}`))
  consumer.on('error', console.error)
  // kafka-node pauses when a leader changes, and stays paused if its request for metadata then fails or is already under way.
  const watchdog = setInterval(() => {
    if (!consumer.client.ready) return
    console.error('no fetch has ended for three seconds')
    consumer._resetFetchState()
    consumer.reconnectIfNeeded()
  }, 3000)
  consumer.on('done', () => watchdog.refresh())

  let producer = await newProducer()
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [topic, partition, codec, ...words] = line.split(' ')
    const messages = []
    for (let i = 0; i < words.length; i += 2) messages.push(new kafka.KeyedMessage(words[i], words[i + 1]))
    const batch = { topic, partition: Number(partition), attributes: codecs.indexOf(codec), messages }
    try {
      await bounded(promisify(producer.send).call(producer, [batch]))
      console.log('ok')
    } catch (error) {
      console.log(`failed ${JSON.stringify(String(error))}`)
      // A producer may ask only the stopped node for metadata until that is back, so it is replaced.
      producer.close()
      producer = await newProducer()
    }
  }
  clearInterval(watchdog)
  await promisify(consumer.close).call(consumer, false)
  process.exit(0)
}

main()
