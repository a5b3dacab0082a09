import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Topics that only make a cluster large: one replica, and one record in each partition. Arguments: "fill" or "wait", the bootstrap
 * servers, the prefix of the topics, and the number of partitions. Both modes end when every partition has a leader.
 */
public final class Filler {
    private static final int PER_TOPIC = 100;
    /** Partitions of one request. A controller accepts at most 10,000 records for one. */
    private static final int BATCH = 1_000;
    private static final String LIMIT_MS = "300000";
    /** By default each of a partition's two index files has 10 MiB. */
    private static final Map<String, String> SETTINGS = Map.of("min.insync.replicas", "1", "segment.index.bytes", "4096");

    private Filler() {}

    public static void main(String[] args) {
        int partitions = Integer.parseInt(args[3]);
        Properties p = new Properties();
        p.put("bootstrap.servers", args[1]);
        p.put("default.api.timeout.ms", LIMIT_MS);
        AdminClient admin = AdminClient.create(p);
        for (int first = 0; first < partitions; first += BATCH) {
            List<NewTopic> topics = topics(args[2], first, Math.min(first + BATCH, partitions));
            try {
                if (args[0].equals("fill")) {
                    create(admin, topics);
                    write(args[1], partitionsOf(topics));
                }
                awaitLeaders(admin, partitionsOf(topics));
            } catch (ExecutionException | InterruptedException | RuntimeException e) {
                System.err.println("failed after " + first + " of " + partitions + " partitions: " + e);
                System.exit(1);
            }
        }
        System.exit(0);
    }

    private static List<NewTopic> topics(String prefix, int first, int end) {
        List<NewTopic> topics = new ArrayList<>();
        for (int at = first; at < end; at += PER_TOPIC) {
            topics.add(new NewTopic(prefix + (at / PER_TOPIC), Math.min(PER_TOPIC, end - at), (short) 1).configs(SETTINGS));
        }
        return topics;
    }

    private static List<TopicPartition> partitionsOf(List<NewTopic> topics) {
        List<TopicPartition> partitions = new ArrayList<>();
        for (NewTopic topic : topics) {
            for (int index = 0; index < topic.numPartitions(); index++) {
                partitions.add(new TopicPartition(topic.name(), index));
            }
        }
        return partitions;
    }

    private static void create(AdminClient admin, List<NewTopic> topics) throws ExecutionException, InterruptedException {
        for (KafkaFuture<Void> created : admin.createTopics(topics).values().values()) {
            try {
                created.get();
            } catch (ExecutionException e) {
                // The client retries a request that has timed out.
                if (!(e.getCause() instanceof TopicExistsException)) {
                    throw e;
                }
            }
        }
    }

    /** Each batch has its own producer, because a producer refreshes the metadata of all topics that it has used. */
    private static void write(String bootstrap, List<TopicPartition> partitions) throws ExecutionException, InterruptedException {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("enable.idempotence", "false");
        p.put("acks", "1");
        p.put("batch.size", "256");
        p.put("max.block.ms", LIMIT_MS);
        p.put("delivery.timeout.ms", LIMIT_MS);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (TopicPartition to : partitions) {
                sent.add(producer.send(new ProducerRecord<String, String>(to.topic(), to.partition(), null, "filler")));
            }
            for (Future<RecordMetadata> record : sent) {
                record.get();
            }
        }
    }

    /** The client retries while a partition has no leader. */
    private static void awaitLeaders(AdminClient admin, List<TopicPartition> partitions) throws ExecutionException, InterruptedException {
        Map<TopicPartition, OffsetSpec> wanted = new HashMap<>();
        partitions.forEach(partition -> wanted.put(partition, OffsetSpec.latest()));
        admin.listOffsets(wanted).all().get();
    }
}
