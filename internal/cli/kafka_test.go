package cli

import (
	"net"
	"testing"
)

func TestKafkaFlags(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"--kafka":            {"--kafka", "localhost"},
		"not loopback":       {"--kafka", "0.0.0.0:9092"},
		"--kafka-advertise":  {"--kafka-advertise", "kafka://writer:9092"},
		"without a listener": {"--kafka-advertise", "writer:9092"},
		"--kafka-prefix":     {"--kafka-prefix", "no-slash"},
		"--kafka-partitions": {"--kafka-partitions", "0"},

		"second listener":               {"--kafka-external", "localhost:9094"},
		"--kafka-external 0.0.0.0:9094": {"--kafka", "localhost:9092", "--kafka-external", "0.0.0.0:9094"},
		"--kafka-external-advertise":    {"--kafka", "localhost:9092", "--kafka-external-advertise", "writer:9094"},
	} {
		cli(t, "", append([]string{"config", "up", "--check", "--"}, args...)...).want(t, exitUsage, want)
	}
	k := kafkaAddress{listen: "localhost:0"}
	if got := k.advertised(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1234}); got != "localhost:1234" {
		t.Errorf("advertised %s, want localhost:1234", got)
	}
}

func TestKafkaPrefixIsPermanent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	startUp(t, dir, "--kafka", "127.0.0.1:0", "--kafka-prefix", "k/").end(t)
	startUp(t, dir, "--kafka", "127.0.0.1:0").end(t)
	cli(t, "", "up", "--dir", dir, "--http", "127.0.0.1:0", "--kafka", "127.0.0.1:0", "--kafka-prefix", "other/").want(t, exitFailed, "--kafka-prefix")
}
