package kafkaclients

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/testport"
)

// zonedEntries has a writer in each zone. Each has its own entry address, like a DNS name per zone.
type zonedEntries struct {
	dir     string
	writers []server
	between byteCounter // all traffic between the writers

	members   []*consumer
	producers []*kgo.Client
	produced  int
}

func startZonedEntries(t *testing.T, flags ...string) *zonedEntries {
	z := &zonedEntries{dir: t.TempDir()}
	strandline(t, append([]string{"topology", "set", "--shards", fmt.Sprint(entryShards)}, deploymentIn(z.dir)...)...)
	for i, zone := range zones {
		front := testport.Address(t)
		args := []string{"writer", "--dir", t.TempDir(), "--shards", fmt.Sprint(2*i, "-", 2*i+1), "--zone", zone, "--advertise", "http://" + front}
		s := serveEntry(t, "", slices.Concat(args, flags, deploymentIn(z.dir))...)
		tap(t, front, s, &z.between)
		z.writers = append(z.writers, s)
	}
	newMigrationCluster(t, z.writers[0].endpoint).create(orders.topic, zonePartitions)
	z.startClients(t)
	return z
}

// zoneValue has text that would show in an unencrypted object.
var zoneValue = bytes.Repeat([]byte("keyed record in a zone's stream "), 256)

// startClients starts a producer and a member of one group in each zone.
func (z *zonedEntries) startClients(t *testing.T) {
	j := job{Topic: orders.topic, Group: "readers"}
	for _, s := range z.writers {
		j.endpoint = s.endpoint
		z.members = append(z.members, startConsumer(t, franz{}, j))
		z.producers = append(z.producers, openFranz(t, s.endpoint, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ManualFlushing(), kgo.ConnIdleTimeout(patience)))
	}
	observer := openFranz(t, j.endpoint)
	await(t, "assign the partitions", func() bool { return stableMembers(t, observer, j) == len(zones) }, z.members...)
	z.deliver(t, zonePartitions) // opens the connections, whose first request may bypass the bucket
}

// exchange produces n keyed records in each zone, and waits for the group. It returns the share of
// the clients' bytes that took each route.
func (z *zonedEntries) exchange(t *testing.T, n int) map[string]float64 {
	before := metricsOf(t, z.writers)
	z.between.Store(0)
	z.deliver(t, n)
	after, payload := metricsOf(t, z.writers), float64(2*n*len(zones)*len(zoneValue))
	shares := map[string]float64{tapped: float64(z.between.Load()) / payload}
	var sum float64
	for _, route := range []string{"local", "same-zone", "cross-zone", "bucket"} {
		shares[route] = float64(after.routed(route)-before.routed(route)) / payload
		sum += shares[route]
	}
	t.Logf("shares of %.0f bytes: %v", payload, shares)
	if sum < 0.95 || sum > 1.25 {
		t.Errorf("the metrics count each byte %.2f times", sum)
	}
	return shares
}

// tapped is not a route: it names what the proxies counted between the writers, to check the metrics.
const tapped = "tapped"

// deliver sends each zone's records in one flush. A producer that kept waiting for responses would
// bypass the bucket, which would make the result depend on the machine's speed.
func (z *zonedEntries) deliver(t *testing.T, n int) {
	ctx, results := deadline(t), make(chan error, len(z.writers))
	for _, producer := range z.producers {
		sent := kgo.AbortingFirstErrPromise(producer)
		for range n {
			z.produced++
			producer.Produce(ctx, &kgo.Record{Topic: orders.topic, Key: fmt.Append(nil, z.produced), Value: zoneValue}, sent.Promise())
		}
		go func() { results <- errors.Join(producer.Flush(ctx), sent.Err()) }()
	}
	for range z.writers {
		must(t, <-results)
	}
	await(t, "consume the records", func() bool { return countZoneRecords(t, z.members) == z.produced }, z.members...)
}

func countZoneRecords(t *testing.T, members []*consumer) int {
	keys := map[string]bool{}
	for _, member := range members {
		for _, r := range member.received() {
			if keys[string(r.Key)] = true; !bytes.Equal(r.Value, zoneValue) {
				t.Fatalf("the record %s has another value", r.Key)
			}
		}
	}
	return len(keys)
}

// relayObjects counts the relay's objects in the bucket, and checks that none shows a record.
func (z *zonedEntries) relayObjects(t *testing.T) (n int) {
	root := filepath.Join(z.dir, "bucket", "relay")
	if _, err := os.Stat(root); errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		object, err := os.ReadFile(path)
		if n++; bytes.Contains(object, zoneValue[:32]) {
			t.Errorf("%s is not encrypted", path)
		}
		return err
	}))
	return n
}

func requireShare(t *testing.T, shares map[string]float64, route string, least, most float64) {
	t.Helper()
	if share := shares[route]; share < least || share > most {
		t.Errorf("%s: the share is %.3f, want %v to %v", route, share, least, most)
	}
}

// crossThroughEntries is the control: without a relay window, about two thirds of the bytes cross zones.
func crossThroughEntries(t *testing.T) {
	t.Parallel()
	z := startZonedEntries(t)
	shares := z.exchange(t, 200)
	requireShare(t, shares, "cross-zone", 0.5, 0.85)
	requireShare(t, shares, tapped, 0.5, 0.85)
	requireShare(t, shares, "bucket", 0, 0)
	must(t, wantCount(z.relayObjects(t), 0))
}

func crossThroughBucket(t *testing.T) {
	t.Parallel()
	const breakEvenBytes = 290_000 // crossing zones with these costs as much as an object's requests
	z := startZonedEntries(t, "--kafka-relay-window", "100ms")
	var shares map[string]float64
	var slowUploads int64
	// A starved machine can miss an upload's deadline, after which relaying pauses by design.
	await(t, "exchange records without a slow upload", func() bool {
		before := slowUploads
		child.Pause(t.Context(), time.Duration(min(before, 6))*10*time.Second)
		shares = z.exchange(t, 2000)
		slowUploads = metricsOf(t, z.writers).sum("strandline_kafka_relay_failures_total", "put")
		return slowUploads == before
	})
	requireShare(t, shares, "cross-zone", 0, 0.05)
	requireShare(t, shares, tapped, 0, 0.05)
	requireShare(t, shares, "bucket", 0.45, 0.85)
	objects, relayed := z.relayObjects(t), metricsOf(t, z.writers).routed("bucket")
	if objects == 0 || relayed < int64(objects)*breakEvenBytes {
		t.Errorf("%d objects carried %d bytes, want at least %d each", objects, relayed, breakEvenBytes)
	}
}

// checkClientsThroughBucket has each client produce and consume records that pay for an object
// alone, with TLS and a token. The owner downloads the requests and uploads the responses.
func checkClientsThroughBucket(t *testing.T) {
	t.Parallel()
	s := secured(t, "append,read", "--zone", "a", "--kafka-entry", "127.0.0.1:0", "--kafka-relay-window", "100ms")
	var alone sync.Mutex // the counts are the whole owner's
	eachClient(t, s, func(t *testing.T, c entry, j job) {
		alone.Lock()
		defer alone.Unlock()
		j.Records, j.AutoCreate, j.Idempotent = numbered(3), true, c.has(idempotence)
		for i := range j.Records {
			for range 165 { // KafkaJS sends all three in one batch, which may have 1 MiB
				j.Records[i].Value = hex.AppendEncode(j.Records[i].Value, incompressible())
			}
		}
		before := s.metrics(t)
		must(t, c.produce(deadline(t), j))
		startConsumer(t, c, j).expect(t, j.Records)
		for _, op := range []string{"get", "put"} {
			const requests = "strandline_kafka_relay_requests_total"
			if s.metrics(t).sum(requests, op) == before.sum(requests, op) {
				t.Errorf("the owner made no %s request for a relay object", op)
			}
		}
	})
}
