package kafkaclients

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

const toolsPackage = "org.apache.kafka.tools."

var toolClasses = map[string]string{
	"acls": toolsPackage + "AclCommand", "broker-api-versions": toolsPackage + "BrokerApiVersionsCommand", "cluster": toolsPackage + "ClusterTool",
	"configs": "kafka.admin.ConfigCommand", "console-consumer": toolsPackage + "consumer.ConsoleConsumer",
	"consumer-groups": toolsPackage + "consumer.group.ConsumerGroupCommand", "delete-records": toolsPackage + "DeleteRecordsCommand",
	"get-offsets": toolsPackage + "GetOffsetShell", "groups": toolsPackage + "GroupsCommand", "log-dirs": toolsPackage + "LogDirsCommand",
	"producer-perf-test": toolsPackage + "ProducerPerformance", "topics": toolsPackage + "TopicCommand", "transactions": toolsPackage + "TransactionsCommand",
	"reassign-partitions": toolsPackage + "reassign.ReassignPartitionsCommand",
}

// toolRun has a pattern for the output, because several tools exit with 0 after an error.
type toolRun struct {
	command, output string
	fails           bool
}

// toolRuns start with ten records in the topic history, and an open transaction of the ID till in payments.
var toolRuns = []toolRun{
	{command: "topics --create --topic sales --partitions 2 --replication-factor 3 --config retention.bytes=5000000 --config min.insync.replicas=2", output: "Created topic"},
	{command: "topics --alter --topic sales --partitions 3"},
	{command: "topics --describe --topic sales", output: `TopicId: \S{22}.*PartitionCount: 3.*ReplicationFactor: 3.*retention.bytes=5000000`},
	{command: "topics --describe --under-min-isr-partitions", output: "^exit"},
	{command: "configs --topic sales --alter --add-config segment.ms=90000 --delete-config retention.bytes", output: "Completed"},
	{command: "configs --topic sales --describe", output: `are:\n +min.insync.replicas=2 [^\n]*\n +segment.ms=90000`},
	{command: "configs --entity-type brokers --describe --all", output: "message.max.bytes=1048588"},
	{command: "configs --entity-type brokers --entity-default --alter --add-config message.max.bytes=2000000", output: "Completed"},
	{command: "configs --entity-type brokers --entity-default --describe", output: "DYNAMIC_DEFAULT_BROKER_CONFIG:message.max.bytes=2000000"},
	{command: "configs --topic sales --describe --all", output: "max.message.bytes=2000000"},
	{command: "configs --entity-type brokers --entity-default --alter --delete-config message.max.bytes", output: "Completed"},
	{command: "reassign-partitions --list", output: "No partition reassignments"},
	{command: "producer-perf-test --topic sales --num-records 50 --record-size 100 --throughput -1", output: "50 records sent"},
	{command: "get-offsets --topic history --time max-timestamp", output: "history:0:9"},
	{command: "console-consumer --topic history --group audit --from-beginning --max-messages 4 --command-property group.protocol=consumer", output: "value0\n.*value3\n"},
	{command: "consumer-groups --describe --group audit", output: "history +0 +4 +10 +6"},
	{command: "groups --list --group-type consumer", output: "audit +Consumer"},
	{command: "consumer-groups --group audit --reset-offsets --topic history --to-offset 8 --execute", output: "history +0 +8"},
	{command: "console-consumer --topic history --group audit --max-messages 2", output: "value8\nvalue9\n"},
	{command: "groups --list --group-type classic", output: "audit +Classic"},
	{command: "consumer-groups --delete --group audit", output: "successful"},
	{command: "delete-records --offset-json-file OFFSETS", output: "low_watermark: 6"},
	{command: "log-dirs --describe --topic-list history", output: `"partition":"history-0","size":[1-9]`},
	{command: "cluster list-endpoints", output: `127\.0\.0\.1`},
	{command: "broker-api-versions", output: `ConsumerGroupHeartbeat\(68\): 0 to 1`},
	{command: "configs --entity-type clients --describe", output: "^exit"},
	{command: "configs --client till --alter --add-config producer_byte_rate=1000", output: "quotas are not supported", fails: true},
	{command: "transactions list", output: `till\s+\d+\s+\d+\s+Ongoing`},
	{command: "transactions describe --transactional-id till", output: `Ongoing\s+900000\s.*payments-0`},
	{command: "transactions describe-producers --topic payments --partition 0", output: `StartOffset\s+\d+\s+0\s+-?\d+\s+1\s+\d+\s+0\s+exit`},
	{command: "transactions find-hanging --topic payments --max-transaction-timeout 0", output: `Duration\(min\)\s+exit`},
	{command: "transactions forceTerminateTransaction --transactionalId till"},
	{command: "transactions list --transactional-id-pattern t.ll", output: `till\s+\d+\s+\d+\s+Empty`},
	{command: "topics --delete --topic sales,payments"},
	{command: "topics --list", output: "^history\nexit"},
}

// securityRuns leave alice with a SCRAM-SHA-512 credential and the right to consume history.
var securityRuns = []toolRun{
	{command: "configs --user alice --alter --add-config SCRAM-SHA-256=[password=first]", output: "Completed"},
	{command: "configs --user alice --alter --add-config SCRAM-SHA-512=[iterations=8192,password=" + awkwardPassword + "]", output: "Completed"},
	{command: "configs --user alice --describe", output: "SCRAM-SHA-256=iterations=4096, SCRAM-SHA-512=iterations=8192"},
	{command: "configs --user alice --alter --delete-config SCRAM-SHA-256", output: "Completed"},
	{command: "configs --entity-type users --describe", output: `'alice' are SCRAM-SHA-512=iterations=8192\s+exit`},
	{command: "acls --add --allow-principal User:alice --consumer --topic history --group *", output: "Adding ACLs"},
	{command: "acls --add --allow-principal User:alice --producer --idempotent --topic hist --transactional-id till --resource-pattern-type prefixed", output: "Adding ACLs"},
	{command: "acls --add --deny-principal User:* --deny-host 192.0.2.1 --operation All --cluster", output: "Adding ACLs"},
	{command: "acls --list --cluster", output: `principal=User:\*, host=192.0.2.1, operation=ALL, permissionType=DENY`},
	{command: "acls --list --topic history --resource-pattern-type match", output: "name=hist, patternType=PREFIXED"},
	{command: "acls --remove --force --topic hist --resource-pattern-type prefixed"},
	{command: "acls --list --principal User:alice", output: "name=history, patternType=LITERAL"},
}

// TestKafkaTools runs Apache Kafka's command-line tools.
func TestKafkaTools(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	t.Run("plaintext", func(t *testing.T) {
		t.Parallel()
		runTools(t, up(t), toolRun{command: "acls --list", output: "--token-file", fails: true})
	})
	t.Run("SASL_SSL", func(t *testing.T) {
		t.Parallel()
		s := secured(t, "append,read,admin")
		runTools(t, s, securityRuns...)
		spreadAccess(t, s.endpoint)
		alice := job{endpoint: s.endpoint, Topic: "history", Group: "readers", Records: numbered(1)}
		alice.Mechanism, alice.User, alice.Password = scram512, "alice", awkwardPassword
		startConsumer(t, franz{}, alice).expect(t, numbered(10)[6:])
		refused(t, franz{}.produce(deadline(t), alice), "TOPIC_AUTHORIZATION_FAILED")
		alice.Mechanism, alice.Password = scram256, "first"
		refused(t, franz{}.produce(deadline(t), alice), "SASL_AUTHENTICATION_FAILED")
	})
}

// runTools runs toolRuns and the extra commands in one JVM.
func runTools(t *testing.T, s server, extra ...toolRun) {
	runs := slices.Concat(toolRuns, extra)
	j, offsets := job{endpoint: s.endpoint, Topic: "history", AutoCreate: true, Records: numbered(10)}, filepath.Join(t.TempDir(), "offsets")
	must(t, franz{}.produce(deadline(t), j))
	must(t, franz{}.produce(deadline(t), job{endpoint: s.endpoint, Topic: "payments", AutoCreate: true, Records: numbered(2), TransactionalID: "till", Ending: staysOpen}))
	must(t, os.WriteFile(offsets, []byte(`{"partitions":[{"topic":"history","partition":0,"offset":6}]}`), 0o600))
	script, connect := "", "--bootstrap-server "+s.Address+" --command-config "+writeProperties(t, j.javaSettings())
	for _, run := range runs {
		tool, args, _ := strings.Cut(strings.Replace(run.command, "OFFSETS", offsets, 1), " ")
		words := []string{toolClasses[tool], args, connect}
		if tool == "transactions" { // its subcommand comes last
			slices.Reverse(words[1:])
		}
		script += strings.Join(words, " ") + "\n"
	}
	var printed []byte
	command := java(t, "Tools")
	err := runProgram(deadline(t), command, strings.NewReader(script), func(r io.Reader) (err error) {
		printed, err = io.ReadAll(r)
		return err
	})
	outputs := strings.Split(string(printed), "\x00")
	if err != nil || len(outputs) <= len(runs) {
		t.Fatalf("%v\n%s", err, printed)
	}
	for i, run := range runs {
		if !regexp.MustCompile("(?s)"+run.output).MatchString(outputs[i]) || strings.HasSuffix(outputs[i], "exit 0") == run.fails {
			t.Errorf("kafka-%s should print %q:\n%s", run.command, run.output, outputs[i])
		}
	}
}
