import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/** Keeps a broker's tiered segments in memory. Reads of records block until the file rsm.config.gate exists. */
public class MemoryTier implements RemoteStorageManager {
    private record Segment(byte[] records, Map<IndexType, byte[]> indexes) {}

    private final Map<RemoteLogSegmentId, Segment> segments = new ConcurrentHashMap<>();
    private Path gate;

    @Override
    public void configure(Map<String, ?> configs) {
        gate = Path.of((String) configs.get("gate"));
    }

    @Override
    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata metadata, LogSegmentData files)
            throws RemoteStorageException {
        try {
            var indexes = Map.of(
                    IndexType.OFFSET, Files.readAllBytes(files.offsetIndex()),
                    IndexType.TIMESTAMP, Files.readAllBytes(files.timeIndex()));
            segments.put(metadata.remoteLogSegmentId(), new Segment(Files.readAllBytes(files.logSegment()), indexes));
        } catch (IOException e) {
            throw new RemoteStorageException(e);
        }
        return Optional.empty();
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int first) {
        return fetchLogSegment(metadata, first, metadata.segmentSizeInBytes() - 1);
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int first, int last) {
        while (!Files.exists(gate) && !Thread.currentThread().isInterrupted()) {
            Utils.sleep(50);
        }
        return new ByteArrayInputStream(segments.get(metadata.remoteLogSegmentId()).records(), first, last - first + 1);
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata metadata, IndexType type) throws RemoteStorageException {
        byte[] index = segments.get(metadata.remoteLogSegmentId()).indexes().get(type);
        if (index == null) {
            throw new RemoteResourceNotFoundException("the segment has no index of type " + type);
        }
        return new ByteArrayInputStream(index);
    }

    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata metadata) {
        segments.remove(metadata.remoteLogSegmentId());
    }

    @Override
    public void close() {}
}
