package cli

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/klauspost/compress/zstd"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/client"
	proc "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/segment"
)

// expanded returns the data followed by every zstd, gzip or LZ4 stream that begins anywhere in it,
// decompressed likewise. Snappy has no magic number, but stores a random text's first occurrence as it is.
func expanded(zstdReader *zstd.Decoder, data []byte, depth int) []byte {
	all := slices.Clone(data)
	for magic, open := range map[string]func(io.Reader) (io.Reader, error){
		"\x28\xb5\x2f\xfd": func(r io.Reader) (io.Reader, error) { return zstdReader, zstdReader.Reset(r) },
		"\x1f\x8b\x08":     func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
		"\x04\x22\x4d\x18": func(r io.Reader) (io.Reader, error) { return lz4.NewReader(r), nil },
	} {
		for rest := data; depth > 0; rest = rest[1:] {
			at := bytes.Index(rest, []byte(magic))
			if at < 0 {
				break
			}
			rest = rest[at:]
			if r, err := open(bytes.NewReader(rest)); err == nil {
				inner, _ := io.ReadAll(r) // what follows the stream is an error
				all = append(all, expanded(zstdReader, inner, depth-1)...)
			}
		}
	}
	return all
}

// erasureSite is PostgreSQL, two MinIO buckets, two writers, a reader and an auditor.
type erasureSite struct {
	t                *testing.T
	dsn, disks       string
	buckets          []string
	objects          *minio.Client
	zstd             *zstd.Decoder
	tier             []string
	kafka            string
	writer, reader   *running
	markers          map[string]string // by stream or topic
	openTransactions *kgo.Client
}

func erasureCodecs() map[string]kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		"compacted": kgo.ZstdCompression(), "open": kgo.GzipCompression(),
	}
}

func newErasureSite(t *testing.T) *erasureSite {
	server := realstore.Minio(t)
	x := &erasureSite{t: t, dsn: pgserver.NewDatabase(t), disks: t.TempDir(), buckets: []string{server.NewBucket(t), server.NewBucket(t)}, kafka: testport.Address(t)}
	var err error
	x.objects, err = minio.New(server.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(server.AccessKey, server.SecretKey, "")})
	stopOnError(t, err)
	x.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	stopOnError(t, err)
	t.Cleanup(x.zstd.Close)
	x.tier = []string{"--catalog", x.dsn, "--store", fmt.Sprintf("standard=minio://%[1]s/%[2]s?tls=false,minio://%[1]s/%[3]s?tls=false", server.Endpoint, x.buckets[0], x.buckets[1])}
	x.run("topology", "set", "--shards", "2")
	x.run("mirror", "enable", "--yes")
	x.markers = map[string]string{"events/field": rand.Text(), "events/position": rand.Text()}
	for topic := range erasureCodecs() {
		x.markers[topic] = rand.Text()
	}
	return x
}

func (x *erasureSite) run(args ...string) string {
	x.t.Helper()
	r := cli(x.t, "", with(args, x.tier...)...)
	r.want(x.t, exitOK)
	return r.out
}

func (x *erasureSite) await(what string, done func() bool) {
	x.t.Helper()
	stopOnError(x.t, proc.Poll(x.t.Context(), 90*time.Second, what, func() (bool, error) { return done(), nil }))
}

func (x *erasureSite) awaitAllMarkers(place string, read func() []byte) {
	x.t.Helper()
	var found []string
	err := proc.Poll(x.t.Context(), 40*time.Second, place, func() (bool, error) {
		found = x.found(read())
		return len(found) == len(x.markers), nil
	})
	if err != nil {
		x.t.Fatalf("%v; it has only the markers of %q", err, found)
	}
}

func (x *erasureSite) kafkaClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(x.kafka))...)
	stopOnError(x.t, err)
	x.t.Cleanup(c.Close)
	return c
}

// write puts each marker between two other rows of a batch that compresses well.
func (x *erasureSite) write(round int, leaveOpen bool) {
	for name, marker := range x.markers {
		var values []string
		for _, id := range []string{fmt.Sprint("before-", round), marker, fmt.Sprint("after-", round)} {
			values = append(values, fmt.Sprintf(`{"id":%q,"text":%q}`, id, strings.Repeat("filler ", 100)))
		}
		codec, isTopic := erasureCodecs()[name]
		if !isTopic {
			if name == "events/position" && round > 0 {
				continue
			}
			cli(x.t, strings.Join(values, "\n"), "append", name, "--server", x.writer.url).want(x.t, exitOK)
			continue
		}
		options := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.DefaultProduceTopic(name), kgo.ProducerLinger(50 * time.Millisecond)}
		inTransaction := leaveOpen && name == "open"
		if inTransaction {
			options = append(options, kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
		}
		c := x.kafkaClient(options...)
		if inTransaction {
			x.openTransactions = c
			stopOnError(x.t, c.BeginTransaction())
		}
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, kgo.KeyStringRecord(strings.Split(value, `"`)[3], value))
		}
		stopOnError(x.t, c.ProduceSync(x.t.Context(), records...).FirstErr())
	}
}

// stored returns the decompressed objects of a bucket whose keys have one of the prefixes.
func (x *erasureSite) stored(bucket string, prefixes ...string) (all []byte) {
	for _, prefix := range prefixes {
		for listed := range x.objects.ListObjects(x.t.Context(), bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
			stopOnError(x.t, listed.Err)
			object, err := x.objects.GetObject(x.t.Context(), bucket, listed.Key, minio.GetObjectOptions{})
			stopOnError(x.t, err)
			data, err := io.ReadAll(object)
			if minio.ToErrorResponse(err).Code != minio.NoSuchKey {
				stopOnError(x.t, err)
			}
			stopOnError(x.t, object.Close())
			all = append(all, expanded(x.zstd, data, 3)...)
		}
	}
	return all
}

func (x *erasureSite) onDisks() (all []byte) {
	err := filepath.WalkDir(x.disks, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && d.Name() != segment.LockFile {
			var data []byte
			data, err = os.ReadFile(path)
			all = append(all, expanded(x.zstd, bytes.TrimRight(data, "\x00"), 3)...)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	stopOnError(x.t, err)
	return all
}

// inCatalog returns every row of every table, with binary columns in hexadecimal.
func (x *erasureSite) inCatalog() []byte {
	conn, err := pgx.Connect(x.t.Context(), x.dsn)
	stopOnError(x.t, err)
	defer func() { stopOnError(x.t, conn.Close(x.t.Context())) }()
	column := func(query string) []string {
		rows, err := conn.Query(x.t.Context(), query)
		stopOnError(x.t, err)
		texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
		stopOnError(x.t, err)
		return texts
	}
	var all []string
	for _, table := range column("SELECT relid::regclass::text FROM pg_stat_user_tables") {
		all = append(all, column("SELECT t::text FROM "+table+" t")...)
	}
	return []byte(strings.Join(all, "\n"))
}

// found returns the streams and topics whose markers the data has.
func (x *erasureSite) found(data []byte) (names []string) {
	for name, marker := range x.markers {
		if bytes.Contains(data, []byte(marker)) || bytes.Contains(data, []byte(hex.EncodeToString([]byte(marker)))) {
			names = append(names, name)
		}
	}
	return names
}

// wantOtherRows checks that every way to read returns exactly the other rows, at their old positions.
func (x *erasureSite) wantOtherRows(fieldBefore string) {
	x.t.Helper()
	token := regexp.MustCompile(`,"token":"[^"]*"`) // it depends on who serves the read
	lines := strings.SplitAfter(token.ReplaceAllString(fieldBefore, ""), "\n")
	want := strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, x.markers["events/field"]) }), "")
	for _, source := range [][]string{{"--server", x.writer.url}, {"--server", x.reader.url}, x.tier} {
		if got := cli(x.t, "", with([]string{"cat", "events/field", "--ndjson"}, source...)...); token.ReplaceAllString(got.out, "") != want || strings.Count(want, "\n") != 4 {
			x.t.Errorf("cat %q returned %s%s, want %s", source, got.out, got.err, want)
		}
		for _, prefix := range []string{"events/", "topics/"} {
			got := cli(x.t, "", with([]string{"cat", "--prefix", prefix}, source...)...)
			if got.want(x.t, exitOK, "after-1"); len(x.found([]byte(got.out))) > 0 {
				x.t.Errorf("cat --prefix %q returned the markers of %q", source, x.found([]byte(got.out)))
			}
		}
	}
	topics := slices.Collect(maps.Keys(erasureCodecs()))
	c := x.kafkaClient(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	got := map[string]string{}
	for n := 0; n < 4*len(topics) && ctx.Err() == nil; {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got[r.Topic] += fmt.Sprintf("%d:%s ", r.Offset, r.Key)
			n++
		})
	}
	for _, topic := range topics {
		if got[topic] != "0:before-0 2:after-0 3:before-1 5:after-1 " {
			x.t.Errorf("topic %s has the records %s", topic, got[topic])
		}
	}
}

// keepAppending runs a producer until the returned function is called.
func (x *erasureSite) keepAppending() (stop func()) {
	ctx, cancel := context.WithCancel(x.t.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for ctx.Err() == nil {
			if resp, err := http.Post(x.writer.url+"/v1/streams/events%2Fbusy/rows", "text/plain", strings.NewReader(`{"id":"busy"}`)); err == nil {
				_ = resp.Body.Close() // the killed writer's shard refuses rows for a while
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		producer.Wait()
	}
}

func TestErasureLeavesNoCopyOnRealServers(t *testing.T) {
	if testing.Short() {
		t.Skip("needs PostgreSQL, MinIO and real graces")
	}
	t.Parallel()
	x := newErasureSite(t)
	x.writer = startWriter(t, x.tier, filepath.Join(x.disks, "a"), "--kafka", x.kafka, "--segment-age", "2s")
	otherArgs := with([]string{"writer", "--dir", filepath.Join(x.disks, "b"), "--http", testport.Address(t), "--kafka", testport.Address(t), "--segment-age", "2s"}, x.tier...)
	other := startProcess(t, buildBinary(t), otherArgs...)
	x.reader = start(t, with([]string{"reader"}, x.tier...)...)
	for topic := range erasureCodecs() {
		policy := "cleanup.policy=delete"
		if topic == "compacted" {
			policy = "cleanup.policy=compact"
		}
		cli(t, "", "topics", "create", topic, "--partitions", "1", "--set", policy, "--server", x.writer.url).want(t, exitOK)
	}

	x.write(0, false)
	// Finding the markers also shows that the search sees through every format.
	for _, bucket := range x.buckets {
		x.awaitAllMarkers("the slots of "+bucket, func() []byte { return x.stored(bucket, "seg/") })
	}
	auditorLog := &lockedBuffer{}
	stopAuditor, auditorDone := runUntil(t, auditorLog, with([]string{"auditor", "--auditor-read-grace", "2s", "--auditor-orphan-grace", "10s", "--settle-age", "1s"}, x.tier...)...)
	defer func() {
		stopAuditor()
		<-auditorDone
	}()
	x.awaitAllMarkers("compacted objects", func() []byte {
		return append(x.stored(x.buckets[0], "obj/", "pack/"), x.stored(x.buckets[1], "obj/", "pack/")...)
	})
	stopAppending := x.keepAppending()
	defer stopAppending()
	x.write(1, true)
	if len(x.found(x.onDisks())) == 0 {
		t.Fatal("no writer's disk has a marker")
	}
	before := cli(t, "", "cat", "events/field", "--ndjson", "--server", x.writer.url).out
	position := segment.Pos{}
	for line := range strings.Lines(cli(t, "", "cat", "events/position", "--ndjson", "--server", x.writer.url).out) {
		if strings.Contains(line, x.markers["events/position"]) {
			stopOnError(t, json.Unmarshal([]byte(line), &position))
		}
	}
	texts := []string{"--prefix", "topics/"}
	for topic := range erasureCodecs() {
		texts = append(texts, "--contains", x.markers[topic])
	}
	requests := [][]string{
		{"--prefix", "events/", "--where", "id=" + x.markers["events/field"]},
		{"--stream", "events/position", "--position", position.String()},
		{"--topic", "compacted", "--key", x.markers["compacted"]},
		texts,
	}
	for i, request := range requests {
		cli(t, "", with([]string{"erase", "--yes", "--reference", fmt.Sprint("T-", i), "--server", x.writer.url}, request...)...).want(t, exitOK)
	}
	stopOnError(t, x.openTransactions.EndTransaction(t.Context(), kgo.TryCommit))
	_ = other.kill() // its error is the signal
	restarted := startProcess(t, buildBinary(t), otherArgs...)
	x.await("the killed writer's shard", func() bool { return cli(t, "", "cat", "--prefix", "topics/", "--server", x.reader.url).code == exitOK })
	x.wantOtherRows(before)

	for i := range requests {
		x.await("the receipts", func() bool { return showReceipt(t, fmt.Sprint("T-", i), x.tier...).State == client.ReceiptComplete })
	}
	for _, bucket := range x.buckets {
		if names := x.found(x.stored(bucket, "")); len(names) > 0 {
			t.Errorf("the receipts are complete, but bucket %s has the markers of %q", bucket, names)
		}
	}
	x.await("the writers' disks", func() bool { return len(x.found(x.onDisks())) == 0 })
	x.wantOtherRows(before)
	stopAppending()
	stopOnError(t, restarted.end(syscall.SIGTERM))
	logs := x.writer.errs.String() + x.reader.errs.String() + auditorLog.String() + other.log.String() + restarted.log.String()
	if names := x.found(append(x.inCatalog(), logs...)); len(names) > 0 {
		t.Errorf("the catalog or a log has the markers of %q", names)
	}
}
