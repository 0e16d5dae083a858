import java.util.Map;
import java.util.Objects;
import java.util.Random;
import org.apache.kafka.clients.producer.Partitioner;
import org.apache.kafka.common.Cluster;
import org.apache.kafka.common.utils.Utils;

/**
 * Sends records without keys to partitions whose leader is in client.rack, if there are any.
 * Records with keys go where Kafka's default partitioner sends them.
 */
public class ZonePartitioner implements Partitioner {
    /** Staying on one partition for a while lets its batches fill. */
    private static final long STICKY_MILLIS = 100;

    private final int start = new Random().nextInt();
    private String rack;

    public void configure(Map<String, ?> settings) {
        rack = Objects.requireNonNull(settings.get("client.rack"), "set client.rack to this producer's zone").toString();
    }

    public int partition(String topic, Object key, byte[] keyBytes, Object value, byte[] valueBytes, Cluster cluster) {
        var all = cluster.partitionsForTopic(topic);
        if (keyBytes != null) return Utils.toPositive(Utils.murmur2(keyBytes)) % all.size();
        var available = cluster.availablePartitionsForTopic(topic);
        var choices = available.stream().filter(p -> rack.equals(p.leader().rack())).toList();
        if (choices.isEmpty()) choices = available.isEmpty() ? all : available;
        return choices.get(Math.floorMod(start + System.currentTimeMillis() / STICKY_MILLIS, choices.size())).partition();
    }

    public void close() {}
}
