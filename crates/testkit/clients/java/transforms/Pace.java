import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/**
 * Prints how many records Streams processes in a second with exactly_once_v2, if each takes 1 ms and gives 100 bytes.
 *
 * <p>Arguments: bootstrap servers, a folder for Streams, and the seconds to measure.
 */
public final class Pace {
    private static final int WARM_UP = 1_000;

    public static void main(String[] args) throws Exception {
        Semaphore processed = new Semaphore(0);
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("input").mapValues(value -> {
            LockSupport.parkNanos(1_000_000);
            processed.release();
            return new byte[100];
        }).to("output");
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
                "bootstrap.servers", args[0], "state.dir", args[1], "application.id", UUID.randomUUID().toString(),
                "processing.guarantee", "exactly_once_v2",
                "default.key.serde", Serdes.ByteArraySerde.class, "default.value.serde", Serdes.ByteArraySerde.class)));
        streams.start();
        if (processed.tryAcquire(WARM_UP, 2, TimeUnit.MINUTES)) {
            int seconds = Integer.parseInt(args[2]);
            TimeUnit.SECONDS.sleep(seconds);
            System.out.println(processed.availablePermits() / seconds);
        }
        streams.close(Duration.ofSeconds(20));
        System.exit(0);
    }
}
