import com.fasterxml.jackson.databind.JsonNode;
import java.nio.file.Files;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * A driver of Kafka Streams: it gives each record a new key, repartitions, and counts by key in a store with a changelog. For each record it
 * writes {@code <value> <key> <count>} to the topic {@code <group>-out}.
 */
public final class Tally {
    private static final int KEYS = 8;

    private Tally() {}

    public static void main(String[] args) throws Exception {
        JsonNode spec = Lines.JSON.readTree(args[0]);
        String name = spec.get("group").asText();
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(spec.get("topic").asText())
                .groupBy((key, value) -> "k" + Math.floorMod(value.hashCode(), KEYS), Grouped.as("keyed"))
                .<String>aggregate(() -> "0", Tally::counted, Materialized.as(Stores.inMemoryKeyValueStore("counts")))
                .toStream()
                .peek((key, value) -> Lines.print(Lines.event("rec").put("p", 0).put("o", 0).put("v", value)))
                .to(name + "-out");
        Properties p = new Properties();
        p.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, spec.get("bootstrap").asText());
        p.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
        p.put(StreamsConfig.STATE_DIR_CONFIG, Files.createTempDirectory("streams").toString());
        p.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        p.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        p.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        spec.path("settings").properties().forEach(e -> p.put(e.getKey(), e.getValue().asText()));
        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        streams.setUncaughtExceptionHandler(e -> {
            Lines.error(e, true);
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
        Lines.stopSignal().await();
        streams.close(Duration.ofSeconds(30));
        Lines.print(Lines.event("done"));
        System.exit(0);
    }

    private static String counted(String key, String value, String last) {
        return value + " " + key + " " + (Long.parseLong(last.substring(last.lastIndexOf(' ') + 1)) + 1);
    }
}
