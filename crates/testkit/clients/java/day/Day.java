import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * All Java clients of the drill `day`, each on a thread. An input line has an `op` and the spec of a driver. An output line names its client.
 * `records.rs` computes the same keys, tombstones and transactions from a record's number.
 */
public final class Day {
    private static final int[] KEY_LEADS = {0, 7, 40};
    private static final int TOMBSTONE_EVERY = 5;
    private static final int TRANSACTION_RECORDS = 4;
    private static final int ABORT_EVERY = 4;
    private static final String FILLER = "__pointsman_filler";
    /** The cleaner runs several times in a day. */
    private static final Map<String, String> COMPACTED =
            Map.of("cleanup.policy", "compact", "segment.ms", "10000", "min.cleanable.dirty.ratio", "0.01");

    private final JsonNode spec;
    private final String name;
    private final String topic;
    private final int partitions;
    private final Properties settings = new Properties();
    private final CountDownLatch stop = new CountDownLatch(1);
    private volatile boolean paused;

    private Day(JsonNode spec) {
        this.spec = spec;
        name = spec.get("client").asText();
        topic = spec.get("topic").asText();
        partitions = spec.get("partitions").asInt();
        settings.put("bootstrap.servers", spec.get("bootstrap").asText());
        settings.put("client.id", name);
        Lines.credentials(settings, spec);
        spec.path("settings").properties().forEach(e -> settings.put(e.getKey(), e.getValue().asText()));
    }

    public static void main(String[] args) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "info");
        System.setProperty("org.slf4j.simpleLogger.log.org.apache.kafka.common", "warn");
        System.setProperty("org.slf4j.simpleLogger.showShortLogName", "true");
        System.setProperty("org.slf4j.simpleLogger.showDateTime", "true");
        System.setProperty("org.slf4j.simpleLogger.dateTimeFormat", "HH:mm:ss.SSS");
        Map<String, Day> clients = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode command = Lines.JSON.readTree(line);
            JsonNode spec = command.get("spec");
            Day client = clients.computeIfAbsent(spec.get("client").asText(), name -> new Day(spec));
            String op = command.get("op").asText();
            switch (op) {
                case "stop" -> client.stop.countDown();
                case "pause" -> client.paused = true;
                case "resume" -> client.paused = false;
                default -> new Thread(() -> client.run(op), client.name).start();
            }
        }
        System.exit(0);
    }

    /** An exception ends the client, as it ends an application. */
    private void run(String op) {
        try {
            switch (op) {
                case "produce" -> produce(false);
                case "update" -> produce(true);
                case "transact" -> transact();
                case "consume" -> consume();
                case "share" -> share();
                case "inventory" -> inventory();
                default -> administer(op);
            }
        } catch (Throwable e) {
            e.printStackTrace();
            error(e, true);
        }
        Lines.print(event("done"));
    }

    private ObjectNode event(String ev) {
        return Lines.event(ev).put("client", name);
    }

    private void error(Throwable e, boolean fatal) {
        String cause = e.getCause() == null ? "" : " (" + e.getCause() + ")";
        Lines.print(event("err").put("fatal", fatal).put("msg", e.getClass().getSimpleName() + ": " + e.getMessage() + cause));
    }

    /** Waits for the time of one record. Returns false if the client has to stop. */
    private boolean pace() throws InterruptedException {
        return !stop.await(1_000_000 / spec.get("rate").asLong(), TimeUnit.MICROSECONDS);
    }

    private KafkaProducer<String, String> producer() {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private ProducerRecord<String, String> record(long seq) {
        return new ProducerRecord<>(topic, name + "-" + seq % spec.get("keys").asLong(), name + "-" + seq);
    }

    private ProducerRecord<String, String> update(long seq) {
        long key = seq / KEY_LEADS.length + KEY_LEADS[(int) (seq % KEY_LEADS.length)];
        String id = name + "-" + seq;
        var record = new ProducerRecord<>(topic, name + "-" + key, seq % TOMBSTONE_EVERY == 0 ? null : id);
        record.headers().add("id", id.getBytes(StandardCharsets.UTF_8));
        return record;
    }

    private void produce(boolean isTable) throws InterruptedException {
        try (var producer = producer()) {
            for (long next = 0; pace(); next++) {
                long seq = next;
                long sent = Lines.now();
                producer.send(isTable ? update(seq) : record(seq), (meta, e) -> {
                    if (e != null) {
                        error(e, false);
                    } else {
                        Lines.print(event("ack").put("p", meta.partition()).put("o", meta.offset()).put("seq", seq).put("sent", sent));
                    }
                });
            }
        }
    }

    /** Replaces a producer that cannot even abort. */
    private void transact() throws InterruptedException {
        settings.put("transactional.id", name);
        for (long next = 0; pace(); ) {
            try (var producer = producer()) {
                producer.initTransactions();
                while (stop.getCount() > 0) {
                    long n = next++;
                    String end = transaction(producer, n);
                    Lines.print(event("txn").put("n", n).put("a", n).put("end", end));
                }
            } catch (KafkaException e) {
                error(e, true);
            }
        }
    }

    private String transaction(KafkaProducer<String, String> producer, long n) throws InterruptedException {
        try {
            producer.beginTransaction();
            for (int i = 0; i < TRANSACTION_RECORDS; i++) {
                pace();
                producer.send(record(n * TRANSACTION_RECORDS + i));
            }
            // Otherwise the library can send the commit before the records (docs/reference/clients.md).
            producer.flush();
            if ((n + 1) % ABORT_EVERY != 0) {
                producer.commitTransaction();
                return "committed";
            }
        } catch (TimeoutException e) {
            // A commit that has timed out must not be aborted.
            throw e;
        } catch (KafkaException e) {
            error(e, false);
        }
        producer.abortTransaction();
        return "aborted";
    }

    private void consume() throws InterruptedException {
        String group = spec.get("group").asText();
        if (!group.isEmpty()) {
            settings.put("group.id", group);
        }
        settings.putIfAbsent("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (group.isEmpty()) {
                consumer.assign(IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(topic, p)).toList());
            } else {
                consumer.subscribe(List.of(topic));
            }
            while (!stop.await(paused ? 20 : 0, TimeUnit.MILLISECONDS)) {
                if (paused) {
                    continue;
                }
                consumer.poll(Duration.ofMillis(500)).forEach(this::print);
            }
        }
    }

    /** Each poll acknowledges the records of the one before. */
    private void share() throws InterruptedException {
        settings.put("group.id", spec.get("group").asText());
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!stop.await(paused ? 20 : 0, TimeUnit.MILLISECONDS)) {
                if (!paused) {
                    consumer.poll(Duration.ofMillis(500)).forEach(this::print);
                }
            }
        }
    }

    /** Reads the applications' topics of one cluster up to their present ends, without the fillers of a copy. */
    private void inventory() {
        settings.put("auto.offset.reset", "earliest");
        settings.put("allow.auto.create.topics", "false");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var all = consumer.listTopics().values().stream().flatMap(List::stream).filter(p -> !p.topic().startsWith("__"))
                    .map(p -> new TopicPartition(p.topic(), p.partition())).toList();
            consumer.assign(all);
            var ends = consumer.endOffsets(all);
            while (all.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    if (!FILLER.equals(r.key())) {
                        print(r);
                    }
                }
            }
        }
    }

    private void print(ConsumerRecord<String, String> r) {
        String id = r.value() != null ? r.value() : new String(r.headers().lastHeader("id").value(), StandardCharsets.UTF_8);
        Lines.print(event("rec").put("p", r.partition()).put("o", r.offset()).put("v", id));
    }

    /** `topic` may be a list with commas. */
    private void administer(String op) throws Exception {
        List<String> topics = List.of(topic.split(","));
        try (AdminClient admin = AdminClient.create(settings)) {
            switch (op) {
                case "create" -> admin.createTopics(topics.stream().map(this::newTopic).toList()).all().get();
                case "create-table" -> admin.createTopics(List.of(newTopic(topic).configs(COMPACTED))).all().get();
                case "grow" -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(partitions))).all().get();
                case "delete" -> admin.deleteTopics(topics).all().get();
                default -> throw new IllegalArgumentException("unknown op " + op);
            }
        }
    }

    private NewTopic newTopic(String topic) {
        return new NewTopic(topic, Optional.of(partitions), Optional.empty());
    }
}
