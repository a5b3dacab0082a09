// Loses its connection to a healthy broker, and fails one attempt to connect. With `overlap`, a further send begins during each attempt.
// Prints, as JSON, whether a send was acknowledged within 50 attempts, and whether kafkajs has written to a socket that it had ended.
'use strict'

const { Kafka, logLevel } = require('kafkajs')
const { once } = require('node:events')
const net = require('node:net')

const { bootstrap, topic, overlap } = JSON.parse(process.argv[2])
const ATTEMPTS = 50
const sockets = []
let onAttempt = () => {}
let wroteAfterEnd = false

function socketFactory({ host, port, onConnect }) {
  const socket = net.connect({ host, port }, onConnect)
  socket.on('error', ({ code }) => { wroteAfterEnd ||= code === 'ERR_STREAM_WRITE_AFTER_END' })
  sockets.push(socket)
  onAttempt(socket)
  return socket
}

async function main() {
  const sasl = { mechanism: 'plain', username: 'app', password: 'secret' }
  const kafka = new Kafka({ brokers: [bootstrap], sasl, socketFactory, connectionTimeout: 30000, logLevel: logLevel.NOTHING })
  const producer = kafka.producer()
  const send = () => producer.send({ topic, messages: [{ partition: 0, value: 'a' }] })
  await producer.connect()
  await send()
  await Promise.all(sockets.splice(0).map((socket) => once(socket.end(), 'close')))

  const recovered = await new Promise((resolve) => {
    const begin = () => send().then(() => resolve(true), () => {})
    onAttempt = (socket) => {
      if (overlap) begin()
      if (sockets.length === 1) socket.destroy(new Error('refused'))
      if (sockets.length > ATTEMPTS) resolve(false)
    }
    begin()
  })
  process.stdout.write(JSON.stringify({ recovered, wroteAfterEnd }) + '\n', () => process.exit())
}

setTimeout(() => { throw new Error(`no result after 3 minutes and ${sockets.length} attempts`) }, 180000)
main()
