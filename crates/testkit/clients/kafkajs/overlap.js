// Sends the records "a" and "b" to partition 0 of a broker that cuts the connection instead of its first acknowledgement.
// Prints the offset that each was acknowledged with, as JSON.
'use strict'

const { Kafka, logLevel } = require('kafkajs')

const { bootstrap, topic, idempotent, overlap } = JSON.parse(process.argv[2])
const offsets = {}
let attempts = 0
let retrying
const retried = new Promise((resolve) => { retrying = resolve })

/** kafkajs calls it at each attempt. It delays the retry of "a" until "b" is acknowledged, which a random backoff does only by chance. */
function partitioner({ message }) {
  if (overlap && message.value === 'a' && ++attempts > 1 && !('b' in offsets)) {
    retrying()
    throw Object.assign(new Error('still backing off'), { retriable: true })
  }
  return 0
}

async function main() {
  const kafka = new Kafka({ brokers: [bootstrap], connectionTimeout: 30000, logLevel: logLevel.NOTHING })
  const retry = { retries: 1000, maxRetryTime: 100 }
  const producer = kafka.producer({ idempotent, maxInFlightRequests: 1, retry, createPartitioner: () => partitioner })
  await producer.connect()
  const send = async (value) => {
    const [{ baseOffset }] = await producer.send({ topic, acks: -1, messages: [{ value }] })
    offsets[value] = Number(baseOffset)
  }
  const first = send('a')
  await Promise.race([first, retried])
  await Promise.all([first, send('b')])
  process.stdout.write(JSON.stringify(offsets) + '\n', () => process.exit())
}

setTimeout(() => { throw new Error(`acknowledged after 3 minutes: ${JSON.stringify(offsets)}`) }, 180000)
main()
