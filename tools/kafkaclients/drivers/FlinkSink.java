import java.util.Map;
import org.apache.flink.api.common.functions.FlatMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.flink.util.ParameterTool;

/**
 * Writes a sequence of numbers through the exactly-once sink. Unless it was restored, it stalls right after a
 * checkpoint. The sink shares its thread, so that checkpoint's transaction stays prepared, and the next one open.
 */
public class FlinkSink implements FlatMapFunction<Long, String>, CheckpointedFunction, CheckpointListener {
    boolean restored, committed;
    long written, checkpointed, stallAfter;

    public static void main(String[] args) throws Exception {
        Map<String, String> settings = ParameterTool.fromPropertiesFile(args[0]).toMap();
        var env = StreamExecutionEnvironment.createLocalEnvironment(1, Configuration.fromMap(settings));
        env.fromSequence(1, Long.parseLong(settings.get("records"))).flatMap(new FlinkSink()).sinkTo(KafkaSink.<String>builder()
            .setBootstrapServers(settings.get("bootstrap.servers")).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink").setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(settings.get("naming")))
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic("numbers")
                .setKeySerializationSchema(new SimpleStringSchema()).setValueSerializationSchema(new SimpleStringSchema()).build())
            .build());
        env.execute();
    }

    public void flatMap(Long number, Collector<String> out) throws InterruptedException {
        out.collect(stallAfter > 0 ? "chk-" + stallAfter : number.toString());
        written++;
        if (!restored) Thread.sleep(stallAfter > 0 ? Long.MAX_VALUE : 50);
    }

    public void initializeState(FunctionInitializationContext context) { restored = context.isRestored(); }

    public void snapshotState(FunctionSnapshotContext context) {
        if (!restored && committed && written > checkpointed) stallAfter = context.getCheckpointId();
        checkpointed = written;
    }

    public void notifyCheckpointComplete(long id) {
        committed = checkpointed > 0;
        stallAfter = 0; // too late for this checkpoint
    }
}
