import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.mirror.*;

/**
 * Verifies a copy made by MirrorMaker 2, in the direction that its configuration enables. It uses
 * Kafka's own client, so it connects exactly as MirrorMaker does. See docs/coming-from-kafka.md.
 *
 * <p>"check" changes neither cluster. "finish" also sets the groups' offsets in the target, and the
 * offsets at which MirrorMaker starts in the opposite direction. The exit code is 0 on success,
 * 1 if the copy is not ready, and 2 if it could not be checked.
 */
public class VerifyCopy {
    static final List<String> REPORTED_CONFIGS =
        List.of("cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes", "message.timestamp.type");

    final MirrorMakerConfig config;
    final SourceAndTarget flow;
    final Side source, target;
    final boolean finish;
    /** The offsets before which each partition is verified, and the direction that was last finished. */
    final Properties progress = new Properties();
    final Path progressFile;
    final Map<String, Map<TopicPartition, OffsetAndMetadata>> translated = new TreeMap<>();
    final List<Comparison> verified = new ArrayList<>();
    int problems;

    public static void main(String[] args) {
        if (args.length != 2 || !List.of("check", "finish").contains(args[0])) {
            System.err.println("Usage: java -cp 'libs/*' VerifyCopy.java check|finish mm2.properties");
            System.exit(2);
        }
        try {
            new VerifyCopy(args[0].equals("finish"), args[1]).run();
            System.exit(0);
        } catch (Problem e) {
            System.out.println("FAILED: " + e.getMessage());
            System.exit(1);
        } catch (Throwable e) {
            e.printStackTrace();
            System.exit(2);
        }
    }

    VerifyCopy(boolean finish, String file) throws Exception {
        var settings = Utils.propsToStringMap(Utils.loadProps(file));
        config = new MirrorMakerConfig(settings);
        var flows = config.clusterPairs().stream().filter(f -> Boolean.parseBoolean(settings.get(f + ".enabled"))).toList();
        require(flows.size() == 1, "%s must enable exactly one direction; two would copy records in a loop", file);
        flow = flows.get(0);
        progressFile = Path.of(file + ".verified");
        if (Files.exists(progressFile)) progress.putAll(Utils.loadProps(progressFile.toString()));
        require(!flow.toString().equals(progress.get("finished")),
            "%s is already finished. To repeat it before any client has used %s, remove the line 'finished' from %s", flow, flow.target(), progressFile);
        source = new Side(config, flow.source());
        target = new Side(config, flow.target());
        this.finish = finish;
    }

    void run() throws Exception {
        var connector = config.connectorBaseConfig(flow, MirrorSourceConnector.class);
        var topics = new DefaultTopicFilter();
        var groups = new DefaultGroupFilter();
        topics.configure(connector);
        groups.configure(connector);
        source.offsets = source.readOffsets(groups);
        target.offsets = target.readOffsets(groups);
        for (String topic : source.topics) {
            if (topics.shouldReplicateTopic(topic) && !new IdentityReplicationPolicy().isInternalTopic(topic)) {
                report(topic, () -> compareTopic(topic));
            } else {
                System.out.printf("note %s: MirrorMaker does not copy this topic%n", topic);
            }
        }
        if (finish) checkStopped(groups);
        require(problems == 0, "do not switch the clients; see the problems above");
        require(!verified.isEmpty(), "no topic of %s matches; check the setting 'topics' and the user's rights", source.name);
        System.out.printf("Every record is in %s. Partitions: %d. Groups: %d.%n", target.name, verified.size(), translated.size());
        if (finish) prepareSwitch();
    }

    void compareTopic(String name) throws Exception {
        Topic from = source.describe(name), to = target.describe(name);
        require(from.partitions == to.partitions, "has %d partitions in %s and %d in %s; add the missing ones", from.partitions, source.name, to.partitions, target.name);
        for (String c : REPORTED_CONFIGS) {
            if (!from.get(c).equals(to.get(c))) System.out.printf("note %s: %s is %s in %s and %s in %s%n", name, c, from.get(c), source.name, to.get(c), target.name);
        }
        for (int i = 0; i < from.partitions; i++) {
            var partition = new TopicPartition(name, i);
            report(partition.toString(), () -> new Comparison(partition, from, to).run());
        }
        saveProgress();
    }

    /** Runs after the comparison, to notice clients that were active during it. */
    void checkStopped(GroupFilter groups) throws Exception {
        Set<String> inSource = source.activeGroups(), inTarget = target.activeGroups();
        report("MirrorMaker", () -> require(!inTarget.contains(config.workerConfig(flow).get("group.id")), "is still running; stop it, and allow 10 seconds for its session to end"));
        var offsets = source.readOffsets(groups);
        for (String group : translated.keySet()) {
            boolean idle = !inSource.contains(group) && !inTarget.contains(group) && source.offsets.get(group).equals(offsets.get(group));
            report("group " + group, () -> require(idle, "is still active; stop its consumers"));
        }
        for (Comparison c : verified) {
            report(c.partition.toString(), () -> require(c.original.unchanged() && c.copy.unchanged(), "is still being written; stop its producers"));
        }
    }

    void prepareSwitch() throws Exception {
        for (var group : translated.entrySet()) target.admin.alterConsumerGroupOffsets(group.getKey(), group.getValue()).all().get();
        markCopiedBack();
        for (Comparison c : verified) c.remember(c.original.end, c.copy.end);
        progress.put("finished", flow.toString());
        saveProgress();
        System.out.printf("The groups' offsets are set. Start the clients on %s.%n", target.name);
    }

    /** Stores the target's ends as Connect offsets of the opposite direction, which then copies only later records. */
    void markCopiedBack() throws Exception {
        var worker = config.workerConfig(new SourceAndTarget(target.name, source.name));
        String topic = worker.get("offset.storage.topic");
        if (!source.topics.contains(topic)) {
            short replicas = Short.parseShort(worker.getOrDefault("offset.storage.replication.factor", "3"));
            source.admin.createTopics(List.of(new NewTopic(topic, 1, replicas).configs(Map.of("cleanup.policy", "compact")))).all().get();
        }
        var settings = new HashMap<>(config.clientConfig(source.name).producerConfig());
        settings.put("max.in.flight.requests.per.connection", 1); // a new topic can refuse the first batch and accept the second
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var sent = new ArrayList<Future<RecordMetadata>>();
            for (Comparison c : verified) {
                // Connect compares keys as bytes, so the order of the fields matters.
                String key = "[\"MirrorSourceConnector\",{\"cluster\":\"%s\",\"partition\":%s,\"topic\":\"%s\"}]".formatted(target.name, c.partition.partition(), c.partition.topic());
                sent.add(producer.send(new ProducerRecord<>(topic, key, c.copy.end == 0 ? null : "{\"offset\":" + (c.copy.end - 1) + "}")));
            }
            for (var result : sent) result.get();
        }
    }

    void saveProgress() throws Exception {
        Path temporary = Path.of(progressFile + ".tmp");
        try (var out = Files.newOutputStream(temporary)) {
            progress.store(out, "Written by VerifyCopy. Keep it for switching back.");
        }
        Files.move(temporary, progressFile, StandardCopyOption.ATOMIC_MOVE);
    }

    /** Compares one partition with its copy, and translates the groups' offsets in it. */
    class Comparison {
        final TopicPartition partition;
        final Log original, copy;
        final String policy, progressKey;
        /** The target may have expired records with earlier timestamps. The source can keep them longer. */
        final long expiredBefore;
        final Map<String, OffsetAndMetadata> groups;
        /** Maps each committed offset to one in the copy that precedes all its unread records. */
        final TreeMap<Long, Long> resume = new TreeMap<>();

        Comparison(TopicPartition partition, Topic from, Topic to) throws Exception {
            this.partition = partition;
            boolean keepsTimestamps = !to.get("message.timestamp.type").equals("LogAppendTime");
            original = new Log(source, partition, keepsTimestamps);
            copy = new Log(target, partition, keepsTimestamps);
            policy = from.get("cleanup.policy");
            // The key is the same in both directions, and changes if either topic is created again.
            progressKey = partition + "/" + String.join("/", new TreeSet<>(List.of(from.id, to.id))) + "/";
            groups = source.offsetsIn(partition);
            long retention = Long.parseLong(to.get("retention.ms"));
            expiredBefore = retention < 0 || copy.start == 0 ? Long.MIN_VALUE : System.currentTimeMillis() - retention;
        }

        void run() throws Exception {
            if (policy.contains("compact")) compareKeys(); else compareRecords();
            require(original.stableEnd >= original.end && copy.stableEnd >= copy.end, "has an open transaction; wait until it ends");
            verified.add(this);
            var current = target.offsetsIn(partition);
            groups.forEach((group, committed) -> {
                long offset = resume.get(committed.offset());
                translated.computeIfAbsent(group, g -> new HashMap<>()).put(partition, new OffsetAndMetadata(offset, committed.metadata()));
                if (!finish && (!current.containsKey(group) || current.get(group).offset() > offset)) {
                    System.out.printf("note %s: group %s could skip records until 'finish' sets its offset%n", partition, group);
                }
            });
        }

        /** Requires the records in order. The copy can also have duplicates, and records that the source has expired. */
        void compareRecords() throws Exception {
            long to = verifiedBefore(copy), from = copy.start > saved(copy) ? skipExpired() : verifiedBefore(original);
            for (var group : groups.entrySet()) {
                long committed = group.getValue().offset();
                Entry unread = committed < from ? original.seek(committed).next() : null;
                if (unread == null || unread.offset >= from) {
                    resume.put(committed, to);
                    continue;
                }
                Entry found = copy.seekTime(unread).find(unread);
                require(found != null, "%s has deleted the record at offset %d; let group %s read it first", target.name, unread.offset, group.getKey());
                resume.put(committed, found.offset);
            }
            original.seek(from);
            copy.seek(to);
            for (Entry record; (record = original.next()) != null; ) {
                Entry found = copy.find(record);
                if (found == null) {
                    remember(from, to);
                    throw missing(record);
                }
                from = record.offset + 1;
                to = found.offset + 1;
                resume.tailMap(from).replaceAll((committed, earlier) -> found.offset + 1);
            }
            remember(from, to);
            if (finish) checkLastRecord();
        }

        /** Returns the offset after the unverified records that the target has expired. */
        long skipExpired() throws Problem {
            long from = verifiedBefore(original), count = 0;
            Entry first = copy.seek(0).next();
            original.seek(from);
            for (Entry record; (record = original.next()) != null && record.timestamp < expiredBefore && (first == null || !record.matches(first)); count++) {
                from = record.offset + 1;
            }
            if (count > 0) System.out.printf("note %s: records that are older than retention.ms and not in %s: %d%n", partition, target.name, count);
            return from;
        }

        /** Notices a producer that switched early, whose records would never be copied back. */
        void checkLastRecord() throws Exception {
            Entry last = null;
            for (Entry record; (record = copy.next()) != null; ) last = record;
            if (last != null && original.seek(0).next() != null && original.seekTime(last).find(last) == null) throw foreign(last);
        }

        /** Requires the same last record for each key, because the clusters clean at different times. */
        void compareKeys() throws Exception {
            groups.values().forEach(committed -> resume.put(committed.offset(), copy.end));
            long firstUnread = resume.isEmpty() ? Long.MAX_VALUE : resume.firstKey();
            Map<UUID, Entry> wanted = new LinkedHashMap<>(), copied = new HashMap<>();
            var unread = new HashMap<Content, Long>();
            original.seek(0);
            for (Entry record; (record = original.next()) != null; ) {
                wanted.put(record.key, record);
                if (record.offset >= firstUnread) unread.put(record.content, record.offset);
            }
            copy.seek(0);
            for (Entry record; (record = copy.next()) != null; ) {
                copied.put(record.key, record);
                long at = record.offset, inSource = Math.max(unread.getOrDefault(record.content, -1L), unread.getOrDefault(record.content.untimed(), -1L));
                resume.headMap(inSource, true).replaceAll((committed, earlier) -> Math.min(earlier, at));
            }
            boolean expires = policy.contains("delete");
            for (Entry record : wanted.values()) {
                Entry found = copied.remove(record.key);
                boolean expired = expires && record.offset < firstUnread && (record.offset < saved(original) || record.timestamp < expiredBefore);
                if (found == null ? !record.tombstone && !expired : !record.matches(found)) throw missing(record);
            }
            for (Entry extra : copied.values()) {
                if (!extra.tombstone && !expires) throw foreign(extra);
            }
        }

        Problem missing(Entry record) {
            return new Problem("the record at offset %d is missing from %s; let MirrorMaker catch up, and read its log if it does not", record.offset, target.name);
        }

        Problem foreign(Entry record) {
            return new Problem("the record at offset %d is only in %s; a client wrote it there, or its tombstone was not copied", record.offset, target.name);
        }

        long saved(Log log) { return Long.parseLong(progress.getProperty(progressKey + log.side.name, "0")); }

        long verifiedBefore(Log log) { return Math.max(log.start, saved(log)); }

        void remember(long from, long to) {
            progress.put(progressKey + source.name, Long.toString(from));
            progress.put(progressKey + target.name, Long.toString(to));
        }
    }

    /** The digest covers the key, value and headers. The timestamp is -1 if a copy does not keep it. */
    record Content(UUID digest, long timestamp) {
        Content untimed() { return new Content(digest, -1); }
    }

    record Entry(long offset, long timestamp, UUID key, Content content, boolean tombstone) {
        boolean matches(Entry copy) { return content.equals(copy.content) || content.equals(copy.content.untimed()); }
    }

    /** Reads the committed records that a partition had when the Log was created. A Side has one reader at a time. */
    static class Log {
        static final Duration STALL_LIMIT = Duration.ofMinutes(2);

        final MessageDigest sha = MessageDigest.getInstance("SHA-256");
        final Side side;
        final TopicPartition partition;
        final boolean timestamps;
        final long start, end, stableEnd;

        Log(Side side, TopicPartition partition, boolean timestamps) throws Exception {
            this.side = side;
            this.partition = partition;
            this.timestamps = timestamps;
            start = offset(OffsetSpec.earliest(), IsolationLevel.READ_UNCOMMITTED);
            end = offset(OffsetSpec.latest(), IsolationLevel.READ_UNCOMMITTED);
            stableEnd = offset(OffsetSpec.latest(), IsolationLevel.READ_COMMITTED);
        }

        long offset(OffsetSpec spec, IsolationLevel level) throws Exception {
            return side.admin.listOffsets(Map.of(partition, spec), new ListOffsetsOptions(level)).partitionResult(partition).get().offset();
        }

        boolean unchanged() throws Exception { return end == offset(OffsetSpec.latest(), IsolationLevel.READ_UNCOMMITTED); }

        Log seek(long offset) {
            side.consumer.assign(List.of(partition));
            side.consumer.seek(partition, Math.max(start, offset));
            side.fetched = Collections.emptyIterator();
            return this;
        }

        /** Moves to an offset that no record with this one's timestamp precedes. */
        Log seekTime(Entry record) throws Exception {
            return seek(record.content.timestamp < 0 ? start : offset(OffsetSpec.forTimestamp(record.content.timestamp), IsolationLevel.READ_COMMITTED));
        }

        Entry find(Entry wanted) throws Problem {
            Entry record = next();
            while (record != null && !wanted.matches(record)) record = next();
            return record;
        }

        /** Returns null at the end. */
        Entry next() throws Problem {
            for (long previous = -1, since = 0; !side.fetched.hasNext(); ) {
                long position = side.consumer.position(partition);
                if (position >= Math.min(end, stableEnd)) return null;
                if (position != previous) since = System.nanoTime();
                previous = position;
                require(System.nanoTime() - since < STALL_LIMIT.toNanos(), "%s returns nothing at offset %d; check its log", side.name, position);
                side.fetched = side.consumer.poll(Duration.ofMillis(50)).iterator();
            }
            var record = side.fetched.next();
            if (record.offset() >= end) return null;
            var fields = new ArrayList<>(Arrays.asList(record.key(), record.value()));
            record.headers().forEach(h -> Collections.addAll(fields, h.key().getBytes(UTF_8), h.value()));
            var content = new Content(digest(fields), timestamps ? record.timestamp() : -1);
            return new Entry(record.offset(), record.timestamp(), digest(fields.subList(0, 1)), content, record.value() == null);
        }

        UUID digest(List<byte[]> fields) {
            for (byte[] field : fields) {
                sha.update(ByteBuffer.allocate(4).putInt(field == null ? -1 : field.length).array());
                if (field != null) sha.update(field);
            }
            var sum = ByteBuffer.wrap(sha.digest());
            return new UUID(sum.getLong(), sum.getLong());
        }
    }

    record Topic(String id, int partitions, Config config) {
        String get(String name) { return config.get(name).value(); }
    }

    /** One of the two clusters. */
    static class Side {
        final String name;
        final Admin admin;
        final Consumer<byte[], byte[]> consumer;
        final Set<String> topics;
        Iterator<ConsumerRecord<byte[], byte[]>> fetched;
        Map<String, Map<TopicPartition, OffsetAndMetadata>> offsets;

        Side(MirrorMakerConfig config, String name) throws Exception {
            this.name = name;
            var client = config.clientConfig(name);
            var settings = new HashMap<>(client.consumerConfig());
            // The short wait keeps a fetch at the end of one partition from delaying the next.
            settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "none", "enable.auto.commit", false,
                "allow.auto.create.topics", false, "fetch.max.wait.ms", 10));
            admin = Admin.create(client.adminConfig());
            consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            topics = new TreeSet<>(admin.listTopics().names().get());
        }

        Topic describe(String topic) throws Exception {
            require(topics.contains(topic), "does not exist in %s; read MirrorMaker's log", name);
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            return new Topic(described.topicId().toString(), described.partitions().size(), admin.describeConfigs(List.of(resource)).all().get().get(resource));
        }

        Map<String, Map<TopicPartition, OffsetAndMetadata>> readOffsets(GroupFilter filter) throws Exception {
            var all = new TreeMap<String, Map<TopicPartition, OffsetAndMetadata>>();
            var stable = new ListConsumerGroupOffsetsOptions().requireStable(true);
            for (var group : admin.listGroups().all().get()) {
                if (filter.shouldReplicateGroup(group.groupId()) && group.type().orElse(null) != GroupType.SHARE) {
                    all.put(group.groupId(), admin.listConsumerGroupOffsets(group.groupId(), stable).partitionsToOffsetAndMetadata().get());
                }
            }
            return all;
        }

        Map<String, OffsetAndMetadata> offsetsIn(TopicPartition partition) {
            var byGroup = new TreeMap<String, OffsetAndMetadata>();
            offsets.forEach((group, committed) -> {
                if (committed.get(partition) != null) byGroup.put(group, committed.get(partition));
            });
            return byGroup;
        }

        Set<String> activeGroups() throws Exception {
            var active = new HashSet<String>();
            for (var group : admin.listGroups().all().get()) {
                if (group.groupState().orElse(null) != GroupState.EMPTY) active.add(group.groupId());
            }
            return active;
        }
    }

    /** A reason not to switch the clients. */
    static class Problem extends Exception {
        Problem(String format, Object... args) { super(format.formatted(args)); }
    }

    interface Check { void run() throws Exception; }

    static void require(boolean ok, String format, Object... args) throws Problem {
        if (!ok) throw new Problem(format, args);
    }

    void report(String subject, Check check) throws Exception {
        try {
            check.run();
        } catch (Problem | OffsetOutOfRangeException e) {
            problems++;
            System.out.printf("PROBLEM %s: %s%n", subject, e instanceof Problem ? e.getMessage() : "records expired while they were compared; run this again");
        }
    }
}
