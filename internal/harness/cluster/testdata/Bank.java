import java.io.FileReader;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

/** Turns each transfer "ID FROM TO AMOUNT" into two entries "ID ACCOUNT CHANGE BALANCE". It does not deduplicate. */
public class Bank {
    static long lastNumber(String text) { return Long.parseLong(text.substring(text.lastIndexOf(' ') + 1)); }

    public static void main(String[] args) throws Exception {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("transfers").mapValues(transfer -> transfer.split(" "))
            .flatMap((key, t) -> List.of(KeyValue.pair(t[1], t[0] + " " + t[1] + " -" + t[3]), KeyValue.pair(t[2], t[0] + " " + t[2] + " " + t[3])))
            .groupByKey(Grouped.as("changes"))
            .aggregate(() -> "0", (account, change, previous) -> change + " " + (lastNumber(previous) + lastNumber(change)), Materialized.as("balances"))
            .toStream().to("entries");

        var settings = new Properties();
        try (var file = new FileReader(args[0])) {
            settings.load(file);
        }
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(e -> {
            while (e.getCause() != null) e = e.getCause();
            System.out.println(e.getClass().getSimpleName());
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
    }
}
