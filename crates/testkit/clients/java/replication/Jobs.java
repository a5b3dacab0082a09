import com.fasterxml.jackson.databind.JsonNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.IntFunction;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The Java clients of the drill and the benchmark of replication. Each input line starts a job on a thread; `jobs.rs` explains the fields. */
public final class Jobs {
    private static final int ROUND_RECORDS = 12;
    private static final int ABORT_EVERY = 3;
    private static final int TOMBSTONE_EVERY = 5;
    private static final int VALUE_BYTES = 1000;
    /** Together they are larger than any batch, so no codec finds a repetition. */
    private static final int BULK_VALUES = 8192;
    private static final Duration POLL = Duration.ofMillis(100);

    private final JsonNode job;
    private final String topic;
    private volatile boolean stopped;

    private Jobs(JsonNode job) {
        this.job = job;
        topic = job.get("topic").asText();
    }

    public static void main(String[] args) throws Exception {
        Map<Long, Jobs> jobs = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode job = Lines.JSON.readTree(line);
            Jobs own = jobs.computeIfAbsent(job.get("id").asLong(), id -> new Jobs(job));
            if (job.get("op").asText().equals("stop")) {
                own.stopped = true;
            } else {
                new Thread(own::run).start();
            }
        }
        System.exit(0);
    }

    private void run() {
        var answer = Lines.JSON.createObjectNode().put("id", number("id"));
        try {
            Object result = switch (job.get("op").asText()) {
                case "write" -> write();
                case "read" -> read();
                case "count" -> count();
                case "elect" -> elect();
                case "producers" -> producers();
                case "load" -> load();
                case "bulk" -> bulk();
                case "delay" -> delay();
                case "silence" -> silence();
                case "acknowledgements" -> acknowledgements();
                case "commit" -> commit();
                case "committed" -> committed();
                default -> throw new IllegalArgumentException("unknown op " + job.get("op"));
            };
            answer.set("result", Lines.JSON.valueToTree(result));
        } catch (Throwable e) {
            e.printStackTrace();
            answer.put("error", e.toString());
        }
        Lines.print(answer);
    }

    private long number(String field) {
        return job.path(field).asLong();
    }

    private Properties settings(String servers, Map<String, ?> further) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", job.get(servers).asText());
        further.forEach((key, value) -> settings.put(key, value.toString()));
        return settings;
    }

    private KafkaProducer<byte[], byte[]> producer(Map<String, ?> further) {
        return new KafkaProducer<>(settings("bootstrap", further), new ByteArraySerializer(), new ByteArraySerializer());
    }

    private KafkaConsumer<byte[], byte[]> consumer(String servers, Map<String, ?> further) {
        var consumer = new KafkaConsumer<>(settings(servers, further), new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        return consumer;
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }

    private static JsonNode describe(int partition, long offset, long timestamp, byte[] key, byte[] value, Headers headers) {
        var id = headers.lastHeader("id");
        return Lines.JSON.createObjectNode().put("partition", partition).put("offset", offset).put("timestamp", timestamp)
                .put("at", System.currentTimeMillis() * 1_000_000)
                .put("key", text(key)).put("value", text(value)).put("header", id == null ? null : text(id.value()));
    }

    /** Returns the records that were acknowledged and not aborted. */
    private List<JsonNode> write() throws Exception {
        boolean transacts = job.get("transacts").asBoolean();
        Map<String, Object> further = new HashMap<>(Map.of("compression.type", job.get("codec").asText(), "linger.ms", 1000));
        if (transacts) {
            further.put("transactional.id", "writer-" + number("id"));
        }
        List<JsonNode> written = new ArrayList<>();
        try (var producer = producer(further)) {
            if (transacts) {
                producer.initTransactions();
            }
            for (long round = 0; round < number("rounds") && !stopped; round++) {
                written.addAll(transacts ? transaction(producer, round) : round(producer, round, "kept"));
                Thread.sleep(number("pause_ms"));
            }
        }
        return written;
    }

    private List<JsonNode> transaction(KafkaProducer<byte[], byte[]> producer, long round) throws Exception {
        producer.beginTransaction();
        if ((round + 1) % ABORT_EVERY == 0) {
            round(producer, round, "aborted");
            producer.abortTransaction();
            return List.of();
        }
        List<JsonNode> written = round(producer, round, "kept");
        producer.commitTransaction();
        return written;
    }

    private List<JsonNode> round(KafkaProducer<byte[], byte[]> producer, long round, String fate) throws Exception {
        List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (int i = 0; i < ROUND_RECORDS; i++) {
            records.add(numbered(round * ROUND_RECORDS + i, fate));
        }
        List<Future<RecordMetadata>> answers = records.stream().map(r -> producer.send(r)).toList();
        producer.flush();
        List<JsonNode> written = new ArrayList<>();
        for (int i = 0; i < ROUND_RECORDS; i++) {
            var r = records.get(i);
            RecordMetadata at = answers.get(i).get();
            written.add(describe(at.partition(), at.offset(), r.timestamp(), r.key(), r.value(), r.headers()));
        }
        return written;
    }

    /** The next round overwrites every second key, so that compaction leaves holes inside batches. */
    private ProducerRecord<byte[], byte[]> numbered(long n, String fate) {
        byte[] id = bytes(fate + "-" + number("id") + "-" + n);
        byte[] key = n % 2 == 0 ? id : bytes(number("id") + "-" + n % ROUND_RECORDS);
        byte[] value = job.get("deletes").asBoolean() && n % TOMBSTONE_EVERY == 0 ? null : id;
        Long timestamp = System.currentTimeMillis() - number("age_ms");
        var record = new ProducerRecord<byte[], byte[]>(topic, null, timestamp, key, value);
        record.headers().add("id", id);
        return record;
    }

    private List<JsonNode> read() {
        List<JsonNode> records = new ArrayList<>();
        consume(r -> records.add(describe(r.partition(), r.offset(), r.timestamp(), r.key(), r.value(), r.headers())));
        return records;
    }

    private long count() {
        AtomicLong count = new AtomicLong();
        consume(r -> count.incrementAndGet());
        return count.get();
    }

    /** Reads until its position is the end offset, as Streams and Connect do. */
    private void consume(Consumer<ConsumerRecord<byte[], byte[]>> each) {
        var further = Map.of("isolation.level", job.get("isolation").asText(), "auto.offset.reset", "none", "fetch.max.wait.ms", "50");
        try (var consumer = consumer("bootstrap", further)) {
            consumer.seekToBeginning(consumer.assignment());
            var ends = consumer.endOffsets(consumer.assignment());
            while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
                consumer.poll(POLL).forEach(each);
            }
        }
    }

    /** Returns how many producers the leader of partition 0 remembers. */
    private int producers() throws Exception {
        try (AdminClient admin = AdminClient.create(settings("bootstrap", Map.of()))) {
            var first = new TopicPartition(topic, 0);
            return admin.describeProducers(List.of(first)).partitionResult(first).get().activeProducers().size();
        }
    }

    /** Makes the next replica of each partition its leader. Returns how many leaders have changed. */
    private long elect() throws Exception {
        try (AdminClient admin = AdminClient.create(settings("bootstrap", Map.of()))) {
            Map<TopicPartition, Optional<NewPartitionReassignment>> orders = new HashMap<>();
            for (var p : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
                List<Integer> replicas = new ArrayList<>(p.replicas().stream().map(node -> node.id()).toList());
                Collections.rotate(replicas, -1);
                orders.put(new TopicPartition(topic, p.partition()), Optional.of(new NewPartitionReassignment(replicas)));
            }
            admin.alterPartitionReassignments(orders).all().get();
            var errors = admin.electLeaders(ElectionType.PREFERRED, orders.keySet()).partitions().get();
            return errors.values().stream().filter(Optional::isEmpty).count();
        }
    }

    /** Half of each value is random. The key is the time of sending. Returns the seconds until the last acknowledgement. */
    private double load() throws Exception {
        long rate = number("rate");
        Random random = new Random(number("id"));
        byte[] noise = new byte[VALUE_BYTES / 2];
        var further = Map.of("compression.type", "lz4", "batch.size", number("batch_bytes"), "linger.ms", rate == 0 ? 100 : 0);
        try (var producer = producer(further)) {
            int partitions = producer.partitionsFor(topic).size();
            return send(producer, n -> {
                random.nextBytes(noise);
                byte[] value = java.util.Arrays.copyOf(noise, VALUE_BYTES);
                return new ProducerRecord<>(topic, n % partitions, bytes(Long.toString(System.nanoTime())), value);
            });
        }
    }

    /** Random values without keys, as in Kafka's producer benchmark. The producer has its defaults, except for the job's `settings`. */
    private double bulk() throws Exception {
        Random random = new Random(number("id"));
        byte[][] values = new byte[BULK_VALUES][VALUE_BYTES];
        for (byte[] value : values) {
            random.nextBytes(value);
        }
        Map<String, String> further = new HashMap<>();
        job.path("settings").fields().forEachRemaining(setting -> further.put(setting.getKey(), setting.getValue().asText()));
        try (var producer = producer(further)) {
            producer.partitionsFor(topic);
            return send(producer, n -> new ProducerRecord<>(topic, values[n % BULK_VALUES]));
        }
    }

    /** Sends the job's records at its rate and in its transactions, if it has those. Returns the seconds until the last acknowledgement. */
    private double send(KafkaProducer<byte[], byte[]> producer, IntFunction<ProducerRecord<byte[], byte[]>> record) throws Exception {
        long perTransaction = number("transaction_records");
        if (perTransaction > 0) {
            producer.initTransactions();
        }
        long rate = number("rate"), records = number("records"), start = System.nanoTime();
        AtomicReference<Exception> failure = new AtomicReference<>();
        for (int n = 0; n < records; n++) {
            LockSupport.parkNanos(rate == 0 ? 0 : start + n * 1_000_000_000L / rate - System.nanoTime());
            if (perTransaction > 0 && n % perTransaction == 0) {
                producer.beginTransaction();
            }
            producer.send(record.apply(n), (at, e) -> failure.compareAndSet(null, e));
            if (perTransaction > 0 && ((n + 1) % perTransaction == 0 || n + 1 == records)) {
                producer.flush();
                producer.commitTransaction();
            }
        }
        producer.flush();
        if (failure.get() != null) {
            throw failure.get();
        }
        return (System.nanoTime() - start) / 1e9;
    }

    /** Runs a load, and measures the microseconds until a consumer of the target has each record. */
    private Map<String, Object> delay() throws Exception {
        List<Long> micros = new ArrayList<>();
        try (var consumer = consumer("target", Map.of())) {
            consumer.endOffsets(consumer.assignment()).forEach((partition, end) -> consumer.seek(partition, end.longValue()));
            consumer.poll(POLL);
            FutureTask<Double> load = new FutureTask<>(this::load);
            new Thread(load).start();
            while (micros.size() < number("records")) {
                for (var r : consumer.poll(POLL)) {
                    micros.add((System.nanoTime() - Long.parseLong(text(r.key()))) / 1000);
                }
                if (load.isDone()) {
                    // Throws if the producer has failed.
                    load.get();
                }
            }
            return Map.of("seconds", load.get(), "micros", micros);
        }
    }

    /** Sends one record after the other for some seconds. Returns the microseconds until each acknowledgement. */
    private List<Long> acknowledgements() throws Exception {
        List<Long> micros = new ArrayList<>();
        try (var producer = producer(Map.of("linger.ms", 0))) {
            var record = new ProducerRecord<byte[], byte[]>(topic, 0, null, new byte[VALUE_BYTES]);
            producer.send(record).get();
            for (long now = System.nanoTime(), end = now + number("seconds") * 1_000_000_000L; now < end; now = System.nanoTime()) {
                producer.send(record).get();
                micros.add((System.nanoTime() - now) / 1000);
            }
        }
        return micros;
    }

    /** Each group commits once in each turn, evenly spread. The offset is its index plus the turn. Returns the number of commits. */
    private int commit() throws Exception {
        JsonNode groups = job.get("groups");
        List<Future<Void>> answers = new ArrayList<>();
        // A client has one request in flight to a coordinator, which is too slow for thousands of groups.
        List<AdminClient> admins = new ArrayList<>();
        try {
            while (admins.size() < 16) {
                admins.add(AdminClient.create(settings("bootstrap", Map.of())));
            }
            long start = System.nanoTime(), gap = number("interval_ms") * 1_000_000 / groups.size();
            for (int n = 0; n < number("turns") * groups.size(); n++) {
                LockSupport.parkNanos(start + (n + 1) * gap - System.nanoTime());
                int index = n % groups.size();
                if (n >= groups.size()) {
                    // A group's commits must not overtake each other.
                    answers.get(n - groups.size()).get();
                }
                var offset = new OffsetAndMetadata(index + number("first_turn") + n / groups.size());
                AdminClient admin = admins.get(index % admins.size());
                answers.add(admin.alterConsumerGroupOffsets(groups.get(index).asText(), Map.of(new TopicPartition(topic, 0), offset)).all());
            }
            for (var answer : answers) {
                answer.get();
            }
        } finally {
            admins.forEach(AdminClient::close);
        }
        return answers.size();
    }

    /** Returns the group, the partition and the offset of each commit of some groups. */
    private List<List<Object>> committed() throws Exception {
        List<List<Object>> commits = new ArrayList<>();
        try (AdminClient admin = AdminClient.create(settings("bootstrap", Map.of()))) {
            Map<String, ListConsumerGroupOffsetsSpec> specs = new HashMap<>();
            job.get("groups").forEach(group -> specs.put(group.asText(), new ListConsumerGroupOffsetsSpec()));
            var listed = admin.listConsumerGroupOffsets(specs);
            for (JsonNode group : job.get("groups")) {
                listed.partitionsToOffsetAndMetadata(group.asText()).get().forEach((at, commit) -> {
                    if (commit != null) {
                        commits.add(List.of(group.asText(), at.partition(), commit.offset()));
                    }
                });
            }
        }
        return commits;
    }

    /** Returns the longest time between two acknowledgements in seconds. Short back-offs keep the client's share small. */
    private double silence() throws Exception {
        var further = Map.of("linger.ms", 0, "retry.backoff.ms", 5, "retry.backoff.max.ms", 5, "reconnect.backoff.ms", 5);
        try (var producer = producer(further)) {
            long longest = 0;
            for (long last = 0; !stopped; Thread.sleep(5)) {
                producer.send(new ProducerRecord<>(topic, bytes("tick"))).get();
                long now = System.nanoTime();
                longest = last == 0 ? 0 : Math.max(longest, now - last);
                last = now;
            }
            return longest / 1e9;
        }
    }
}
