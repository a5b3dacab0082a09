import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** For each line of its input, a new member joins the group of that name, commits and leaves. It prints one line with the times. */
public final class Joiner {
    /** The default of the library's own calls. */
    private static final long LIMIT_MS = 60_000;

    private Joiner() {}

    public static void main(String[] args) throws Exception {
        JsonNode spec = Lines.JSON.readTree(args[0]);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        in.lines().forEach(group -> new Thread(() -> Lines.print(visit(spec, group))).start());
        System.exit(0);
    }

    private static ObjectNode visit(JsonNode spec, String group) {
        ObjectNode line = Lines.JSON.createObjectNode().put("group", group);
        Properties p = new Properties();
        p.put("bootstrap.servers", spec.get("bootstrap").asText());
        p.put("group.id", group);
        p.put("enable.auto.commit", "false");
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            long begun = millis();
            Map<TopicPartition, OffsetAndMetadata> positions = join(consumer, spec.get("topic").asText());
            long joined = millis();
            consumer.commitSync(positions);
            line.put("join_ms", joined - begun).put("commit_ms", millis() - joined);
        } catch (RuntimeException e) {
            line.put("error", e.toString());
        }
        return line;
    }

    /** A member has joined when it has its partitions and knows where to read them. */
    private static Map<TopicPartition, OffsetAndMetadata> join(KafkaConsumer<String, String> consumer, String topic) {
        long deadline = millis() + LIMIT_MS;
        consumer.subscribe(List.of(topic));
        while (consumer.assignment().isEmpty()) {
            if (millis() > deadline) {
                throw new IllegalStateException("no partitions after " + LIMIT_MS + " ms");
            }
            consumer.poll(Duration.ofMillis(20));
        }
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
        consumer.assignment().forEach(partition -> positions.put(partition, new OffsetAndMetadata(consumer.position(partition))));
        return positions;
    }

    private static long millis() {
        return System.nanoTime() / 1_000_000;
    }
}
