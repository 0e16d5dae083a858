package kafkaclients

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/child"
)

// javaProbe fails unless Maven and a JDK are installed.
var javaProbe = []string{"sh", "-c", "command -v mvn && command -v javac"}

// classPath has the jars of drivers/pom.xml and the Java programs in drivers/.
var classPath = sync.OnceValues(func() (string, error) {
	jars, err := downloadJars()
	if err != nil {
		return "", err
	}
	classes := filepath.Dir(binary)
	return jars + "/*:" + classes, runQuietly("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars+"/*", "-d", classes, "drivers/Driver.java", "drivers/Tools.java")
})

func downloadJars() (dir string, _ error) {
	cache, cacheErr := os.UserCacheDir()
	pom, err := os.ReadFile("drivers/pom.xml")
	if err = errors.Join(cacheErr, err); err != nil {
		return "", err
	}
	dir = filepath.Join(cache, "strandline", fmt.Sprintf("kafka-%.6x", sha256.Sum256(pom)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	partial := fmt.Sprint(dir, ".", os.Getpid())
	if err := runQuietly("mvn", "-q", "-B", "-f", "drivers/pom.xml", "dependency:copy-dependencies", "-DoutputDirectory="+partial); err != nil {
		return "", errors.Join(err, os.RemoveAll(partial))
	}
	if err = os.Rename(partial, dir); errors.Is(err, os.ErrExist) { // another run was faster
		err = os.RemoveAll(partial)
	}
	return dir, err
}

func runQuietly(command ...string) error {
	if output, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command[0], err, output)
	}
	return nil
}

// javaCommand starts quickly, at the cost of peak speed.
func javaCommand(args ...string) ([]string, error) {
	path, err := classPath()
	return append([]string{
		"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xms256m", "-Xmx1g", "-cp", path,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-Djava.io.tmpdir=" + filepath.Dir(binary),
	}, args...), err
}

func java(t *testing.T, args ...string) []string {
	t.Helper()
	skipWithout(t, "Java or Maven", javaProbe)
	command, err := javaCommand(args...)
	must(t, err)
	return command
}

func writeProperties(t *testing.T, settings map[string]string) (path string) {
	t.Helper()
	var text strings.Builder
	for name, value := range settings {
		fmt.Fprintf(&text, "%s=%s\n", name, value)
	}
	path = filepath.Join(t.TempDir(), "settings.properties")
	must(t, os.WriteFile(path, []byte(text.String()), 0o600))
	return path
}

// startApache starts an Apache Kafka broker that requires SASL/PLAIN, and returns its address.
func startApache(t *testing.T, password string) string {
	t.Helper()
	address, controller := freeAddress(t), freeAddress(t)
	config := writeProperties(t, map[string]string{
		"process.roles": "broker,controller", "node.id": "1", "controller.quorum.voters": "1@" + controller, "log.dirs": t.TempDir(),
		"listeners": "SASL_PLAINTEXT://" + address + ",CONTROLLER://" + controller, "controller.listener.names": "CONTROLLER",
		"listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": fmt.Sprintf("%s user_%s=%q;", plainLogin(password), user, password),
		"offsets.topic.replication.factor":                    "1", "offsets.topic.num.partitions": "1", "log.cleaner.dedupe.buffer.size": "8388608",
		// These remove delays and background work, so that the replies depend only on the requests.
		"controller.quorum.append.linger.ms": "0", "group.coordinator.append.linger.ms": "0", "group.initial.rebalance.delay.ms": "0",
		"group.consumer.assignment.interval.ms": "0", "group.consumer.assignor.offload.enable": "false",
		"log.initial.task.delay.ms": "86400000", "offsets.retention.check.interval.ms": "86400000",
		// A starved machine must not look like a failure.
		"group.consumer.session.timeout.ms": "600000", "group.consumer.max.session.timeout.ms": "600000",
		"broker.session.timeout.ms": "600000", "offsets.commit.timeout.ms": "600000", "initial.broker.registration.timeout.ms": "600000",
	})
	must(t, runQuietly(java(t, "kafka.tools.StorageTool", "format", "-c", config, "-t", "Y29tcGFyZWQtYnJva2VyMQ")...))
	command := java(t, "kafka.Kafka", config)
	p, err := child.Launch("Apache Kafka", filepath.Join(t.TempDir(), "log"), exec.Command(command[0], command[1:]...))
	must(t, err)
	t.Cleanup(func() { must(t, p.Kill()) })
	must(t, child.Poll(t.Context(), patience, "start "+p.Name, listens(p, address)))
	return address
}

func listens(p *child.Process, address string) func() (bool, error) {
	return func() (bool, error) {
		if p.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: p}}
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			return false, err
		}
		return true, c.Close()
	}
}
