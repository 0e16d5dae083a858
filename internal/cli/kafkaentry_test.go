package cli

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	kafkarelay "github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/server/isolation"
)

func TestKafkaEntryFlags(t *testing.T) {
	t.Parallel()
	const entry = "--kafka 127.0.0.1:9092 --kafka-entry "
	for args, want := range map[string]string{
		"--kafka-entry 127.0.0.1:9100":                               "needs --kafka",
		"--kafka-entry-advertise kafka:9100":                         "without a listener",
		"--kafka-entry-shards 0":                                     "1 to 1024",
		"--kafka-entry-shards 8":                                     "needs --kafka-entry",
		"--kafka-relay-window 100ms --zone a":                        "needs --kafka-entry",
		"--kafka-relay-window 2s":                                    "10ms to 1s",
		entry + "127.0.0.1:9100 --kafka-relay-window 100ms":          "needs --zone",
		entry + "127.0.0.1:9100 --kafka-entry-advertise kafka":       "kafka.example.com:9500",
		entry + "localhost":                                          "HOST:PORT",
		entry + "0.0.0.0:9100":                                       "not loopback",
		entry + "127.0.0.1:65504":                                    "65535",
		entry + "127.0.0.1:9060":                                     "--kafka 127.0.0.1:9092 overlaps",
		entry + ":8400 --allow-remote":                               "--http 127.0.0.1:8420 overlaps",
		entry + "127.0.0.1:9100 --kafka-entry-advertise kafka:65504": "--kafka-entry-advertise",
	} {
		cli(t, "", strings.Fields("config up --check -- "+args)...).want(t, exitUsage, want)
	}
	for _, address := range []string{"127.0.0.1:65503", "127.0.0.1:9059", "127.0.0.2:9092", "127.0.0.1:0"} {
		cli(t, "", strings.Fields("config up --check -- "+entry+address)...).want(t, 0)
	}
	if requireLoopback("localhost") != nil || !errors.Is(requireLoopback("writer-1"), errPlainHop) {
		t.Error("passwords may cross a plain hop only on loopback")
	}
}

func TestKafkaEntryNamesABusyPort(t *testing.T) {
	t.Parallel()
	ports, err := kafkarelay.Listen(t.Context(), "127.0.0.1:0", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ports[1].Close() }()
	if err := ports[0].Close(); err != nil {
		t.Fatal(err)
	}
	cli(t, "", "up", "--dir", t.TempDir(), "--http", "127.0.0.1:0", "--kafka", "127.0.0.1:0", "--kafka-entry", ports[0].Addr().String()).
		want(t, exitFailed, "--kafka-entry", "nothing was opened")
}

func TestKafkaEntryWithoutShardsIsKnownFromHeartbeats(t *testing.T) {
	t.Parallel()
	d := relayDeployment{new(broker.Broker), isolation.NewMonitor(nil, slog.New(slog.DiscardHandler))}
	d.heartbeats.NoteContact(isolation.Contact{Peers: []string{"http://spare/"}})
	if !d.IsWriter(t.Context(), "http://spare") || d.IsWriter(t.Context(), "http://other") {
		t.Error("only the writers of the last heartbeat may vouch")
	}
}

func TestKafkaEntryWarnsOfANameThatTheCertificateLacks(t *testing.T) {
	t.Parallel()
	m := newMutual(t)
	for address, want := range map[string]int{"127.0.0.1:9500": 0, "kafka.example.com:9500": 1} {
		up := startUp(t, t.TempDir(), "--shards", "1", "--tls-cert", m.cert, "--tls-key", m.key, "--kafka", "127.0.0.1:0",
			"--kafka-entry", "127.0.0.1:0", "--kafka-entry-shards", "1", "--kafka-entry-advertise", address)
		if got := strings.Count(up.errs.String(), "--kafka-entry-advertise"); got != want {
			t.Errorf("%s: got %d warnings, want %d: %s", address, got, want, up.errs)
		}
	}
}
