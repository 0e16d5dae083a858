import java.time.Duration;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;

/**
 * The game day's application: a producer, a group, and transactional loops that copy one topic to another.
 * All timeouts are the clients' defaults. It prints each observation as a line of JSON, and judges nothing.
 */
public class GameDay {
  static final String INPUT = "input", OUTPUT = "output";
  static final int PARTITIONS = Integer.getInteger("partitions"), TICK_MS = Integer.getInteger("tick.ms");
  static final Map<String, Object> CLUSTER = Map.of("bootstrap.servers", System.getProperty("brokers"));
  static final Duration POLL = Duration.ofSeconds(1);

  public static void main(String[] transactionalIds) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> failed("fatal", e));
    var admin = Admin.create(CLUSTER);
    admin.createTopics(List.of(topic(INPUT, "delete"), topic(OUTPUT, "compact,delete"))).all().get();
    Utils.sleep(1500); // until every broker knows the topics
    new Thread(GameDay::produce, "producer").start();
    for (var name : List.of("member-0", "member-1")) {
      var member = consumer(Map.of("group.id", "readers"));
      member.subscribe(List.of(INPUT));
      new Thread(() -> follow("consumed", member), name).start();
    }
    new Thread(() -> follow("copied", committedReader(OUTPUT)), "output").start();
    for (var id : transactionalIds) new Thread(new Copier(id), id).start();
    for (var commands = new Scanner(System.in); commands.hasNext(); ) {
      String command = commands.next();
      int request = commands.nextInt();
      new Thread(() -> respond(admin, command, request), command).start();
    }
    Runtime.getRuntime().halt(0);
  }

  static NewTopic topic(String name, String policy) {
    return new NewTopic(name, PARTITIONS, (short) 3).configs(Map.of("cleanup.policy", policy, "retention.ms", System.getProperty("retention.ms")));
  }

  static void print(String kind, int partition, long offset, int number, String text) {
    System.out.println("{\"millis\":" + System.currentTimeMillis() + ",\"kind\":\"" + kind + "\",\"partition\":" + partition
        + ",\"offset\":" + offset + ",\"number\":" + number + ",\"text\":\"" + text + "\"}");
  }

  /** A value is the number of its tick. In the output, the name of its transaction follows. */
  static void print(String kind, ConsumerRecord<String, String> record) {
    var words = record.value().split(" ");
    print(kind, record.partition(), record.offset(), Integer.parseInt(words[0]), words.length > 1 ? words[1] : "");
  }

  static void failed(String kind, Throwable e) {
    while (e.getClass() == KafkaException.class && e.getCause() != null) e = e.getCause();
    org.slf4j.LoggerFactory.getLogger("GameDay").error("{}: {}", kind, e.toString());
    print(kind, 0, 0, 0, e.getClass().getSimpleName());
  }

  static Producer<String, String> producer(Map<String, Object> own) {
    var settings = new HashMap<>(CLUSTER);
    settings.putAll(own);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  static Consumer<String, String> consumer(Map<String, Object> own) {
    var settings = new HashMap<>(CLUSTER);
    settings.put("auto.offset.reset", "earliest");
    settings.putAll(own);
    return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
  }

  static Consumer<String, String> committedReader(String... topics) {
    var reader = consumer(Map.of("isolation.level", "read_committed"));
    reader.assign(Stream.of(topics).flatMap(t -> IntStream.range(0, PARTITIONS).mapToObj(p -> new TopicPartition(t, p))).toList());
    return reader;
  }

  /** Sends one keyed record to each partition per tick. */
  static void produce() {
    var keyOfPartition = new HashMap<Integer, String>();
    for (int i = 0; keyOfPartition.size() < PARTITIONS; i++) {
      String key = "key-" + i;
      keyOfPartition.putIfAbsent(Utils.toPositive(Utils.murmur2(Utils.utf8(key))) % PARTITIONS, key);
    }
    var producer = producer(Map.of());
    for (int next = 1; ; Utils.sleep(TICK_MS)) {
      int tick = next++;
      print("tick", 0, 0, tick, "");
      for (var key : keyOfPartition.values()) {
        producer.send(new ProducerRecord<>(INPUT, key, Integer.toString(tick)), (stored, e) -> {
          if (e != null) failed("error", e);
          else print("acknowledged", stored.partition(), stored.offset(), tick, "");
        });
      }
    }
  }

  static ConsumerRecords<String, String> poll(Consumer<String, String> consumer) {
    try {
      return consumer.poll(POLL);
    } catch (KafkaException e) {
      failed("error", e);
      Utils.sleep(500);
      return ConsumerRecords.empty();
    }
  }

  static void follow(String kind, Consumer<String, String> consumer) {
    while (true) poll(consumer).forEach(record -> print(kind, record));
  }

  static void respond(Admin admin, String command, int request) {
    String result = "ok";
    try {
      if (command.equals("reread")) reread();
      else if (!restoreLeaders(admin)) result = "under-replicated";
    } catch (Exception e) {
      result = e.getClass().getSimpleName();
    }
    print("response", 0, 0, request, result);
  }

  static void reread() {
    try (var reader = committedReader(INPUT, OUTPUT)) {
      for (var end : reader.endOffsets(reader.assignment()).entrySet()) {
        while (reader.position(end.getKey()) < end.getValue()) reader.poll(POLL).forEach(record -> print("stored-" + record.topic(), record));
      }
    }
  }

  /** Elects Apache Kafka's preferred leaders once all replicas are in sync. By itself it does so every five minutes. */
  static boolean restoreLeaders(Admin admin) throws Exception {
    var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
    for (var topic : admin.describeTopics(names).allTopicNames().get().values()) {
      if (topic.partitions().stream().anyMatch(p -> p.isr().size() < p.replicas().size())) return false;
    }
    admin.electLeaders(ElectionType.PREFERRED, null).partitions().get();
    return true;
  }

  /** Copies records exactly once. A transaction stays open for 1.5 s, and every tenth is aborted. */
  static class Copier implements Runnable {
    final String id;
    final Consumer<String, String> source = consumer(Map.of("group.id", "copiers", "enable.auto.commit", false, "isolation.level", "read_committed"));
    Producer<String, String> sink;
    int transactions;

    Copier(String id) {
      this.id = id;
    }

    /** Replaces the producer after a fatal error, so that the run continues. */
    public void run() {
      source.subscribe(List.of(INPUT));
      while (true) {
        sink = producer(Map.of("transactional.id", id));
        try {
          retryTimeouts(sink::initTransactions);
          retryTimeouts(this::seekToCommitted);
          while (true) copy(poll(source));
        } catch (RuntimeException e) {
          failed("fatal", e);
          sink.close(Duration.ZERO);
          Utils.sleep(500);
        }
      }
    }

    void copy(ConsumerRecords<String, String> records) {
      if (records.isEmpty()) return;
      String name = id + "/" + ++transactions;
      try {
        sink.beginTransaction();
        records.forEach(r -> sink.send(new ProducerRecord<>(OUTPUT, r.partition(), r.value(), r.value() + " " + name)));
        Utils.sleep(1500);
        retryTimeouts(() -> sink.sendOffsetsToTransaction(records.nextOffsets(), source.groupMetadata()));
        if (transactions % 10 != 0) {
          retryTimeouts(sink::commitTransaction);
          return;
        }
      } catch (ProducerFencedException | OutOfOrderSequenceException fatal) {
        throw fatal;
      } catch (KafkaException abortable) {
        failed("error", abortable);
      }
      retryTimeouts(sink::abortTransaction);
      print("aborted", 0, 0, 0, name);
      retryTimeouts(this::seekToCommitted);
    }

    void seekToCommitted() {
      var committed = source.committed(source.assignment());
      for (var partition : source.assignment()) {
        if (committed.get(partition) == null) source.seekToBeginning(List.of(partition));
        else source.seek(partition, committed.get(partition).offset());
      }
    }

    /** After a timeout, the client allows no call but the same one. */
    static void retryTimeouts(Runnable call) {
      while (true) {
        try {
          call.run();
          return;
        } catch (TimeoutException e) {
          failed("error", e);
          Utils.sleep(100);
        }
      }
    }
  }
}
