import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A consumer that is throttled to the rate of its argument, or, if that names no group, one that stores its offsets itself. */
public final class Reader {
    /** A consumer without a group is replaced so often, and the next one knows only the stored offsets. */
    private static final long LIFETIME_NS = 3_000_000_000L;

    private final JsonNode spec;
    private final String topic;
    private final CountDownLatch stop = Lines.stopSignal();

    private Reader(JsonNode spec) {
        this.spec = spec;
        topic = spec.get("topic").asText();
    }

    public static void main(String[] args) throws Exception {
        Reader reader = new Reader(Lines.JSON.readTree(args[0]));
        try {
            if (reader.spec.get("group").asText().isEmpty()) {
                reader.assigned();
            } else {
                reader.throttled();
            }
        } catch (RuntimeException e) {
            Lines.error(e, true);
        }
        Lines.print(Lines.event("done"));
        System.exit(0);
    }

    private KafkaConsumer<String, String> consumer(Map<String, String> further) {
        Properties p = new Properties();
        p.put("bootstrap.servers", spec.get("bootstrap").asText());
        p.put("client.id", spec.get("client").asText());
        p.putAll(further);
        return new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer());
    }

    private void throttled() throws InterruptedException {
        long everyMs = 1000 / spec.get("rate").asLong();
        // Small fetches keep the library from reading ahead, so it does fetch from old spans.
        Map<String, String> settings = Map.of("group.id", spec.get("group").asText(), "auto.offset.reset", "earliest",
                "max.partition.fetch.bytes", "512", "max.poll.records", "5");
        try (KafkaConsumer<String, String> consumer = consumer(settings)) {
            consumer.subscribe(List.of(topic));
            while (stop.getCount() > 0) {
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) {
                    print(r);
                    Thread.sleep(everyMs);
                }
            }
        }
    }

    private void assigned() {
        Map<TopicPartition, Long> store = new HashMap<>();
        for (int p = 0; p < spec.get("partitions").asInt(); p++) {
            store.put(new TopicPartition(topic, p), 0L);
        }
        while (stop.getCount() > 0) {
            try (KafkaConsumer<String, String> consumer = consumer(Map.of("auto.offset.reset", "none"))) {
                consumer.assign(store.keySet());
                store.forEach(consumer::seek);
                // The lifetime begins with the first record, so that a new consumer does not hide one that hangs.
                for (long end = Long.MAX_VALUE; stop.getCount() > 0 && System.nanoTime() < end; ) {
                    for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) {
                        print(r);
                        store.put(new TopicPartition(topic, r.partition()), r.offset() + 1);
                        end = Math.min(end, System.nanoTime() + LIFETIME_NS);
                    }
                }
            }
        }
    }

    private static void print(ConsumerRecord<String, String> r) {
        Lines.print(Lines.event("rec").put("p", r.partition()).put("o", r.offset()).put("v", r.value()));
    }
}
