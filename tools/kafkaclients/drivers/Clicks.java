import java.io.FileReader;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateRestoreListener;

/** Counts each user's clicks, in total and per minute, and joins the total with the user's region. */
public class Clicks implements StateRestoreListener {
    public static void main(String[] args) throws Exception {
        var builder = new StreamsBuilder();
        var byUser = builder.<String, String>stream("clicks").groupBy((page, user) -> user, Grouped.as("users"));
        var counts = byUser.count(Materialized.as("counts"));
        counts.toStream().map((user, n) -> KeyValue.pair("count " + user, n.toString())).to("results");
        byUser.windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofDays(1))).count(Materialized.as("windows"))
            .toStream().map((w, n) -> KeyValue.pair("window " + w.key() + " " + w.window().start(), n.toString())).to("results");
        counts.join(builder.<String, String>table("regions", Materialized.as("regions")), (n, region) -> n + " in " + region)
            .toStream().selectKey((user, joined) -> "join " + user).to("results");

        var settings = new Properties();
        try (var file = new FileReader(args[0])) {
            settings.load(file);
        }
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new Clicks());
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

    public void onBatchRestored(TopicPartition partition, String store, long end, long records) {
        System.err.println("restored " + records);
    }

    public void onRestoreEnd(TopicPartition partition, String store, long records) {}
}
