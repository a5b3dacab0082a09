import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Writes 0, 1, 2, ... to the three partitions of {@code input} in turn, and processes them twice. Any error ends the program.
 *
 * <p>Three members of a group copy them to all partitions of {@code copied}, each in its own transactions. Streams counts them, and
 * writes each as {@code number:count} to {@code counted}. Arguments: bootstrap servers, and a folder for Streams.
 */
public final class Transforms {
    private static final int PARTITIONS = 3;
    private static final Duration PAUSE = Duration.ofMillis(100);
    /** Between the records of a transaction and its offsets, and again before its commit. */
    private static final Duration WORK = Duration.ofMillis(300);
    private static String servers;

    public static void main(String[] args) throws Exception {
        servers = args[0];
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        for (int member = 0; member < PARTITIONS; member++) {
            String name = "copier-" + member;
            new Thread(() -> copy(name), name).start();
        }
        count(args[1]);
        KafkaProducer<String, String> feeder = producer(Map.of());
        for (int number = 0; ; number++) {
            feeder.send(new ProducerRecord<>("input", number % PARTITIONS, "", Integer.toString(number))).get();
            LockSupport.parkNanos(PAUSE.toNanos());
        }
    }

    private static void copy(String name) {
        KafkaProducer<String, String> producer = producer(Map.of("transactional.id", name));
        Map<String, Object> settings = settings(Map.of("group.id", "copiers", "enable.auto.commit", false,
                "isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        producer.initTransactions();
        consumer.subscribe(List.of("input"));
        while (true) {
            ConsumerRecords<String, String> records = consumer.poll(PAUSE);
            if (records.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            for (ConsumerRecord<String, String> record : records) {
                producer.send(new ProducerRecord<>("copied", Integer.parseInt(record.value()) / PARTITIONS % PARTITIONS, "", record.value()));
            }
            LockSupport.parkNanos(WORK.toNanos());
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            LockSupport.parkNanos(WORK.toNanos());
            producer.commitTransaction();
        }
    }

    private static void count(String folder) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("input")
                .groupBy((key, number) -> Integer.toString(Integer.parseInt(number) % PARTITIONS))
                .aggregate(() -> "0:0", (key, number, last) -> number + ":" + (Integer.parseInt(last.split(":")[1]) + 1),
                        Materialized.<String, String>as(Stores.inMemoryKeyValueStore("counts")).withCachingDisabled())
                .toStream()
                .to("counted");
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(settings(Map.of(
                "application.id", "counter", "processing.guarantee", "exactly_once_v2", "state.dir", folder, "replication.factor", 3,
                "commit.interval.ms", 500, "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class))));
        streams.setUncaughtExceptionHandler(Transforms::fail);
        streams.start();
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    private static Map<String, Object> settings(Map<String, Object> own) {
        Map<String, Object> all = new HashMap<>(own);
        all.put("bootstrap.servers", servers);
        return all;
    }

    private static <T> T fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
        return null;
    }
}
