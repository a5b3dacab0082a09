import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.RestartStrategyOptions;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * Writes 0, 1, 2, ... to three partitions in turn, exactly once. Any error ends the job.
 *
 * <p>Arguments: bootstrap servers, topic, and a file. While that exists, checkpoints stop between the sink's flush and its commit.
 */
public final class Numbers {
    private static final int PARTITIONS = 3;
    private static final long PAUSE_MS = 25;

    public static void main(String[] args) throws Exception {
        Configuration settings = new Configuration().set(RestartStrategyOptions.RESTART_STRATEGY, "none");
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(1, settings).enableCheckpointing(5_000);
        String topic = args[1];
        KafkaRecordSerializationSchema<Long> records = (number, context, time) ->
                new ProducerRecord<>(topic, (int) (number % PARTITIONS), null, number.toString().getBytes(StandardCharsets.UTF_8));
        DataStream<Long> numbers = flink.fromSequence(0, Integer.MAX_VALUE).map(Numbers::paced);
        numbers.sinkTo(KafkaSink.<Long>builder()
                .setBootstrapServers(args[0])
                .setRecordSerializer(records)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("numbers")
                .setProperty("transaction.timeout.ms", "900000")
                .build());
        numbers.map(new Brake(args[2])).startNewChain().sinkTo(new DiscardingSink<>());
        flink.execute();
    }

    private static Long paced(Long number) throws InterruptedException {
        Thread.sleep(PAUSE_MS);
        return number;
    }

    /** The sink is chained to the source, so it has flushed when a barrier gets here. This says so by filling the file. */
    private record Brake(String file) implements MapFunction<Long, Long>, CheckpointedFunction {
        @Override
        public Long map(Long number) {
            return number;
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) throws Exception {
            Path path = Path.of(file);
            if (Files.exists(path)) {
                Files.writeString(path, "flushed");
            }
            while (Files.exists(path)) {
                Thread.sleep(PAUSE_MS);
            }
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {}
    }
}
