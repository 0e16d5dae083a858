import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.ParameterTool;

/**
 * Writes the running sum of a topic's numbers, exactly once. It has no group, so only its state has its offsets.
 * It stops with a savepoint once the directory for that exists.
 */
public class FlinkSum {
    public static void main(String[] args) throws Exception {
        var settings = ParameterTool.fromPropertiesFile(args[0]);
        Properties client = ParameterTool.fromPropertiesFile(args[1]).getProperties();
        var env = StreamExecutionEnvironment.createLocalEnvironment(1, Configuration.fromMap(settings.toMap()));
        var source = KafkaSource.<String>builder().setProperties(client).setTopics("numbers").setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var sink = KafkaSink.<String>builder().setKafkaProducerConfig(client).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix("sum")
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic("sums").setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").uid("source")
            .keyBy(number -> "all").reduce((sum, number) -> Long.toString(Long.parseLong(sum) + Long.parseLong(number))).uid("sum")
            .sinkTo(sink).uid(settings.get("sink"));
        var job = env.executeAsync();
        var result = job.getJobExecutionResult();
        var savepoints = new java.io.File(settings.get("savepoints"));
        while (!savepoints.exists() && !result.isDone()) Thread.sleep(100);
        if (!result.isDone()) job.stopWithSavepoint(false, savepoints.toURI().toString(), SavepointFormatType.CANONICAL);
        result.get();
    }
}
