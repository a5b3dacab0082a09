import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/**
 * A sink that appends {@code <partition> <offset> <value>} to an existing file. With {@code own.offsets} it continues behind the offsets in
 * that file instead of the group's, as exactly-once sinks do.
 */
public class Collector extends SinkConnector {
    private Map<String, String> settings;

    @Override
    public void start(Map<String, String> settings) {
        this.settings = settings;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Collecting.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int most) {
        return List.of(settings);
    }

    @Override
    public void stop() {
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef();
    }

    @Override
    public String version() {
        return "1";
    }

    public static class Collecting extends SinkTask {
        private Path file;
        private String topic;
        private boolean hasOwnOffsets;

        @Override
        public void start(Map<String, String> settings) {
            file = Path.of(settings.get("file"));
            topic = settings.get("topics");
            hasOwnOffsets = Boolean.parseBoolean(settings.get("own.offsets"));
        }

        @Override
        public void open(Collection<TopicPartition> partitions) {
            if (!hasOwnOffsets) {
                return;
            }
            try {
                for (String line : Files.readAllLines(file)) {
                    String[] words = line.split(" ");
                    TopicPartition partition = new TopicPartition(topic, Integer.parseInt(words[0]));
                    if (partitions.contains(partition)) {
                        context.offset(partition, Long.parseLong(words[1]) + 1);
                    }
                }
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }

        @Override
        public void put(Collection<SinkRecord> records) {
            List<String> lines = records.stream().map(r -> r.kafkaPartition() + " " + r.kafkaOffset() + " " + r.value()).toList();
            try {
                Files.write(file, lines, StandardOpenOption.APPEND);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }

        @Override
        public void stop() {
        }

        @Override
        public String version() {
            return "1";
        }
    }
}
