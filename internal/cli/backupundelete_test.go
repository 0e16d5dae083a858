package cli

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

func TestBootstrapServerOverridesTheCommandConfig(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"", "bootstrap.servers=file.invalid:1\n"} {
		file := putFile(t, filepath.Join(t.TempDir(), "client.properties"), servers+"security.protocol=SSL\n")
		flags := undeleteFlags{bootstrap: "flag.invalid:1", properties: file}
		conn, err := flags.kafkaTarget()
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(conn.Servers, []string{flags.bootstrap}) || conn.TLS == nil {
			t.Errorf("with %q: got the servers %q, and TLS is %t", servers, conn.Servers, conn.TLS != nil)
		}
	}
}

func TestARefusedKafkaConnectionSuggestsTheCommandConfig(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.Close() // as a TLS listener does with a plaintext client
		}
	}()
	flags := undeleteFlags{bootstrap: listener.Addr().String()}
	conn, err := flags.kafkaTarget()
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := kafkaclient.NewCluster("target", conn, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Client.Close()
	if _, err := cluster.Connect(t.Context()); err == nil || !strings.Contains(err.Error(), "--command-config") {
		t.Errorf("got %v, want an error that names --command-config", err)
	}
}
