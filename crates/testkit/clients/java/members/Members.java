import com.fasterxml.jackson.databind.JsonNode;
import java.io.File;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The members of one group, a thread each. See {@code drill/mesh/groups.rs} for its settings and notes. */
public final class Members {
    private static final Duration POLL = Duration.ofMillis(200);

    private final Properties settings = new Properties();
    private final String topics;

    private Members(JsonNode spec) {
        topics = spec.get("topic").asText();
        settings.put("bootstrap.servers", spec.get("bootstrap").asText());
        settings.put("group.id", spec.get("group").asText());
        settings.put("key.deserializer", StringDeserializer.class.getName());
        settings.put("value.deserializer", StringDeserializer.class.getName());
        spec.path("settings").properties().forEach(e -> settings.put(e.getKey(), e.getValue().asText()));
    }

    public static void main(String[] args) throws Exception {
        new Members(Lines.JSON.readTree(args[0])).run(Lines.stopSignal());
        Lines.print(Lines.event("done"));
        System.exit(0);
    }

    private boolean isShare() {
        return settings.containsKey("drill.earliest_at");
    }

    private void run(CountDownLatch stop) throws Exception {
        if (isShare()) {
            var group = new ConfigResource(ConfigResource.Type.GROUP, settings.getProperty("group.id"));
            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            for (String address : settings.getProperty("drill.earliest_at").split(" ")) {
                try (AdminClient admin = AdminClient.create(Map.of("bootstrap.servers", address))) {
                    admin.incrementalAlterConfigs(Map.of(group, List.of(earliest))).all().get();
                }
            }
        }
        List<Member> members = new ArrayList<>();
        while (members.size() < Integer.parseInt(settings.getProperty("drill.members"))) {
            members.add(new Member(members.size()));
        }
        members.forEach(Thread::start);
        for (int next = 0; !stop.await(3, TimeUnit.SECONDS); ) {
            if (new File(settings.getProperty("drill.churn_file")).exists()) {
                note("stopping " + next);
                members.get(next).running = false;
                members.get(next).join();
                stop.await(1, TimeUnit.SECONDS);
                members.set(next, new Member(next));
                members.get(next).start();
                note("restarted " + next);
                next = (next + 1) % members.size();
            }
        }
        members.forEach(member -> member.running = false);
        for (Member member : members) {
            member.join();
        }
    }

    private static void note(String text) {
        Lines.print(Lines.event("note").put("msg", text));
    }

    private final class Member extends Thread implements ConsumerRebalanceListener {
        private final int number;
        private volatile boolean running = true;
        private KafkaConsumer<String, String> consumer;

        Member(int number) {
            this.number = number;
            setUncaughtExceptionHandler((thread, e) -> Lines.error(e, true));
        }

        @Override
        public void run() {
            if (isShare()) {
                try (var sharer = new KafkaShareConsumer<String, String>(settings)) {
                    sharer.subscribe(List.of(topics.split(",")));
                    read(() -> sharer.poll(POLL));
                }
                return;
            }
            Properties own = (Properties) settings.clone();
            own.put("auto.offset.reset", "earliest");
            if (number % 2 == 1) {
                own.put("group.instance.id", "static-" + number);
            }
            consumer = new KafkaConsumer<>(own);
            if (topics.startsWith("^")) {
                consumer.subscribe(new SubscriptionPattern(topics), this);
            } else {
                consumer.subscribe(List.of(topics.split(",")), this);
            }
            read(() -> consumer.poll(POLL));
            // It reads no more, whether or not closing calls the listener.
            onPartitionsLost(consumer.assignment());
            consumer.close();
        }

        private void read(Supplier<ConsumerRecords<String, String>> poll) {
            while (running) {
                try {
                    poll.get().forEach(r -> Lines.print(Lines.event("rec").put("p", r.partition()).put("o", r.offset()).put("v", r.value())));
                } catch (RuntimeException e) {
                    Lines.error(e, false);
                }
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            partitions.forEach(p -> note("owns " + number + " " + p));
        }

        /** Many applications commit here. With KIP-848 an exception would keep the member from releasing the partitions. */
        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            if (running && "consumer".equals(settings.get("group.protocol"))) {
                try {
                    consumer.commitSync();
                } catch (CommitFailedException e) {
                    Lines.error(e, false);
                }
            }
            onPartitionsLost(partitions);
        }

        @Override
        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            partitions.forEach(p -> note("releases " + number + " " + p));
        }
    }
}
