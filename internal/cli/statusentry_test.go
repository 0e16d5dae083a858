package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
)

func TestReshardBeyondTheEntryPorts(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	dir, keys, token := t.TempDir(), newKeyring(t, "viewer view"), filepath.Join(t.TempDir(), "token")
	stopOnError(t, os.WriteFile(token, []byte(keys.tokens["viewer"]), 0o600))
	up := startUp(t, dir, "--shards", "1", "--token-file", keys.file, "--kafka", "127.0.0.1:0", "--kafka-entry", "127.0.0.1:0", "--kafka-entry-shards", "2")
	viewer := func(args ...string) result { return cli(t, "", with(args, "--token-from", token)...) }
	awaitStatus := func(text string, args ...string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
			if got := viewer(with([]string{"status"}, args...)...); strings.Contains(got.out, text) || time.Now().After(deadline) {
				got.want(t, exitOK, text)
				return
			}
		}
	}
	awaitStatus("shard_ports", "--json", "--dir", dir)
	set := []string{"topology", "set", "--dir", dir, "--shards"}
	if got := viewer(with(set, "2", "--dry-run")...); got.code != exitOK || strings.Contains(got.err, "--kafka-entry") {
		t.Errorf("with enough ports: %+v", got)
	}
	cli(t, "", with(set, "4", "--dry-run")...).want(t, exitOK, "--kafka-entry-shards", up.url+" could not be queried")
	viewer(with(set, "4")...).want(t, exitOK, "warning", "shards 2-3", up.url, "--kafka-entry-shards 4")
	awaitStatus("--kafka-entry-shards 4", "--dir", dir)
	awaitStatus("--kafka-entry-shards 4", "--server", up.url)
}

func TestEntryFailsUnlessTheWriterReportsIt(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusNotFound, http.StatusForbidden, http.StatusOK} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "not JSON", status) }))
		e, err := writerProbe{server.Client().Transport}.Entry(t.Context(), server.URL, broker.Caller{})
		server.Close()
		if e.ShardPorts != 0 || err == nil {
			t.Errorf("status %d: %+v, %v", status, e, err)
		}
	}
}

func TestStatusShowsTheKafkaAddressOfAWriterWithoutShards(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	for _, address := range []string{"localhost:1", "localhost:2"} {
		startWriter(t, tier, t.TempDir(), "--shards", "auto", "--kafka", "127.0.0.1:0", "--kafka-advertise", address)
	}
	const both = "Kafka address: localhost:1,localhost:2\n"
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if got := cli(t, "", with([]string{"status"}, tier...)...); strings.Contains(got.out, both) || time.Now().After(deadline) {
			got.want(t, exitOK, both)
			return
		}
	}
}
