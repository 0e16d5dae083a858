package kafkaclients

import (
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/apachekafka"
)

// javaProbe fails unless Maven and a JDK are installed.
var javaProbe = []string{"sh", "-c", "command -v mvn && command -v javac"}

var compileJava = sync.OnceValues(func() (apachekafka.Java, error) {
	return apachekafka.Compile(filepath.Dir(binary), "drivers/Clicks.java", "drivers/Driver.java", "drivers/MemoryTier.java", "drivers/Tools.java", "drivers/ZonePartitioner.java")
})

func requireJava(t *testing.T) apachekafka.Java {
	t.Helper()
	skipWithout(t, "Java or Maven", javaProbe)
	j, err := compileJava()
	must(t, err)
	return j
}

func java(t *testing.T, args ...string) []string {
	t.Helper()
	return requireJava(t).Command(apachekafka.QuickStart(), args...)
}

func writeProperties(t *testing.T, settings map[string]string) string {
	t.Helper()
	path, err := apachekafka.WriteProperties(t.TempDir(), settings)
	must(t, err)
	return path
}

// startApache starts an Apache Kafka broker that requires SASL/PLAIN, and returns its address.
func startApache(t *testing.T, password string, overrides map[string]string) string {
	t.Helper()
	all := map[string]string{
		"inter.broker.listener.name": "SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": fmt.Sprintf("%s user_%s=%q;", plainLogin(password), user, password),

		"offsets.topic.num.partitions": "1", "log.cleaner.dedupe.buffer.size": "8388608", "log.cleaner.backoff.ms": "1000",
		"transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
		// These remove delays and background work, so that the replies depend only on the requests.
		"controller.quorum.append.linger.ms": "0", "group.coordinator.append.linger.ms": "0", "group.initial.rebalance.delay.ms": "0",
		"group.consumer.assignment.interval.ms": "0", "group.consumer.assignor.offload.enable": "false",
		"log.initial.task.delay.ms": "86400000", "offsets.retention.check.interval.ms": "86400000",
		// A starved machine must not look like a failure.
		"group.consumer.session.timeout.ms": "600000", "group.consumer.max.session.timeout.ms": "600000", "offsets.commit.timeout.ms": "600000",
	}
	maps.Copy(all, overrides)
	b, err := requireJava(t).StartBroker(t.Context(), t.TempDir(), apachekafka.QuickStart(), all)
	must(t, err)
	t.Cleanup(func() { must(t, b.Kill()) })
	return b.Address
}
