package strandline_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

func TestAppendAllocations(t *testing.T) {
	const limit = 20
	ctx, db, row := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1}), make([]byte, 1024)
	// Background jobs are counted too, so one quiet round is enough.
	for round := 1; ; round++ {
		got := testing.AllocsPerRun(100, func() {
			_, err := db.Append(ctx, "s", row)
			noError(t, err)
		})
		if got <= limit {
			t.Logf("%v allocations per append", got)
			return
		}
		if round == 20 {
			t.Fatalf("%v allocations per append, want at most %d", got, limit)
		}
	}
}

func TestAppendsDoNotEvictKeys(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	keyed := func() client.Appended {
		got, err := db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("x")}}, strandline.AppendOptions{Key: "k"})
		noError(t, err)
		return got
	}
	first := keyed()
	var g errgroup.Group
	g.SetLimit(500)
	for range segment.MaxProducers + 1 {
		g.Go(func() error {
			_, err := db.Append(ctx, "s", nil)
			return err
		})
	}
	noError(t, g.Wait())
	if again := keyed(); again != first {
		t.Errorf("the retry returned %+v, want %+v", again, first)
	}
}

// Each goroutine appends to all streams, so producers pass between goroutines and streams. Some
// appends are cancelled in flight, and Close interrupts the last ones.
func TestConcurrentAppendsAreStoredOnceAcrossReshards(t *testing.T) {
	if testing.Short() {
		t.Skip("a reshard takes several seconds")
	}
	t.Parallel()
	const streams, goroutines = 5, 16
	ctx, o := t.Context(), strandline.Options{Dir: t.TempDir(), Shards: 2}
	db := open(t, o)
	outcomes := make([]map[string]outcome, goroutines) // by payload
	var epoch atomic.Uint64
	var appending sync.WaitGroup
	defer appending.Wait()
	defer func() { noError(t, db.Close()) }()
	for g := range goroutines {
		outcomes[g] = map[string]outcome{}
		appending.Go(func() {
			for i := g; ; i++ {
				payload, limited, cancel := fmt.Sprint(g, "/", i), context.Background(), func() {}
				if i%7 == 0 {
					limited, cancel = context.WithTimeout(ctx, time.Duration(i%50)*20*time.Microsecond)
				}
				at, err := db.Append(limited, strconv.Itoa(i%streams), []byte(payload))
				cancel()
				outcomes[g][payload] = outcome{at, err}
				switch {
				case err == nil:
					epoch.Store(uint64(at.Epoch))
					time.Sleep(time.Millisecond)
				case errors.Is(err, strandline.ErrClosed):
					return
				case !errors.Is(err, context.DeadlineExceeded):
					t.Errorf("append %s: %v", payload, err)
				}
			}
		})
	}
	awaitEpoch := func(want uint64) {
		for deadline := time.Now().Add(2 * time.Minute); epoch.Load() != want; time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("no append reached epoch %d", want)
			}
		}
	}
	n, err := node.Open(ctx, node.Config{Dir: o.Dir}, node.ModeWrite)
	noError(t, err)
	defer func() { noError(t, n.Close()) }()
	for i, shards := range []uint32{3, 1} {
		awaitEpoch(uint64(i + 1))
		noError(t, (&node.Reshard{Node: n, Drain: time.Hour}).Run(ctx, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Shards = shards
			return top, nil
		}}))
	}
	awaitEpoch(3)
	noError(t, db.Close())
	appending.Wait()

	reopened, stored := open(t, o), map[string][]strandline.Row{}
	for stream := range streams {
		for row, err := range reopened.Rows(ctx, strconv.Itoa(stream), strandline.ReadOptions{}) {
			noError(t, err)
			stored[string(row.Payload)] = append(stored[string(row.Payload)], row)
		}
	}
	for _, ofGoroutine := range outcomes {
		for payload, result := range ofGoroutine {
			if !result.allows(stored[payload]) {
				t.Errorf("append %s returned %+v, and is stored as %+v", payload, result, stored[payload])
			}
		}
	}
}

// outcome is what an append of one row returned.
type outcome struct {
	At  client.Appended
	Err error
}

func (o outcome) allows(stored []strandline.Row) bool {
	switch {
	case o.Err == nil:
		return len(stored) == 1 && stored[0].Epoch == o.At.Epoch && stored[0].Seq == o.At.First
	case errors.Is(o.Err, client.ErrUnknown):
		return len(stored) <= 1
	}
	return len(stored) == 0
}

// BenchmarkAppend appends fsynced rows of 1 KiB to one shard, one per call.
func BenchmarkAppend(b *testing.B) {
	for _, producers := range []int{1, 16, 256} {
		b.Run(fmt.Sprint(producers), func(b *testing.B) {
			ctx, db := b.Context(), open(b, strandline.Options{Dir: b.TempDir(), Shards: 1})
			row := make([]byte, 1024)
			_, err := rand.Read(row)
			noError(b, err)
			var started atomic.Int64
			var group sync.WaitGroup
			b.ReportAllocs()
			b.ResetTimer()
			for range producers {
				group.Go(func() {
					for started.Add(1) <= int64(b.N) {
						if _, err := db.Append(ctx, "s", row); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			group.Wait()
			b.StopTimer()
		})
	}
}

func TestBulkLoadThroughTheClient(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	to := db.Client().NewAppender("s", strandline.AppendOptions{Ack: client.AckShared})
	var want []string
	for i := range 20 {
		want = append(want, strconv.Itoa(i))
		acked, err := to.Send(ctx, []strandline.Record{{Payload: []byte(want[i])}})
		if noError(t, err); len(acked) > 0 {
			t.Fatalf("Send waited for %v", acked)
		}
	}
	if _, err := to.Append(ctx, []strandline.Record{{}}); !errors.Is(err, client.ErrConfig) {
		t.Errorf("Append before Wait: %v", err)
	}
	acked, err := to.Wait(ctx)
	noError(t, err)
	got, err := payloads(ctx, db, "s", strandline.ReadOptions{})
	if noError(t, err); len(acked) != len(want) || !slices.Equal(got, want) {
		t.Errorf("%d appends were acknowledged, and the stream has %q", len(acked), got)
	}
}

func TestReportRepeat(t *testing.T) {
	t.Parallel()
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir()})
	must(err)
	defer func() { must(db.Close()) }()
	for i, step := range []struct{ report, want bool }{{true, false}, {true, true}, {false, false}} {
		got, err := db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("x")}}, strandline.AppendOptions{Key: "k", ReportRepeat: step.report})
		if err != nil || got.Last != 1 || got.Repeated != step.want {
			t.Errorf("append %d: %+v, %v", i+1, got, err)
		}
	}
}

func TestPartitionKeepsNativeTransactionIDs(t *testing.T) {
	t.Parallel()
	const partition = "topics/t/0"
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir})
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	noError(t, err)
	_, err = topic.RecordPrefix(ctx, n.Catalog, "")
	noError(t, err)
	noError(t, n.Close())

	lookalike := (&topic.Record{Offset: 9, Key: []byte("k"), Value: []byte("v")}).Row()
	for _, stream := range []string{partition, "plain"} {
		_, err = db.AppendRows(ctx, stream, []strandline.Record{lookalike}, strandline.AppendOptions{})
		noError(t, err)
		_, err = db.Client().Append(ctx, stream, []strandline.Record{lookalike}, strandline.AppendOptions{})
		noError(t, err)
	}
	check := func(want string, rows iter.Seq2[strandline.Row, error]) {
		t.Helper()
		var offsets []int64
		for row, err := range rows {
			noError(t, err)
			r, _ := topic.FromExplicit(row.Row)
			if offsets = append(offsets, r.Offset); r.Key != nil || string(r.Txn) != string(lookalike.Txn) {
				t.Errorf("got %+v", r)
			}
		}
		if got := fmt.Sprint(offsets); got != want {
			t.Errorf("got the offsets %s, want %s", got, want)
		}
	}
	asCommand, err := strandline.CommandClient(db)
	noError(t, err)
	for _, o := range []strandline.ReadOptions{{}, {Follow: true, Limit: 2}} {
		check("[-1 -1]", db.Rows(ctx, partition, o))
		check("[-1 -1]", db.Client().Rows(ctx, partition, o))
		check("[0 1]", asCommand.Rows(ctx, partition, o))
		check("[-1 -1]", asCommand.Rows(ctx, "plain", o))
	}
}

func TestTrimOfAProtectedStream(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	_, err := db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("a")}}, strandline.AppendOptions{})
	noError(t, err)
	noError(t, db.Client().SetProtection(ctx, "s", true))
	if err := db.Trim(ctx, "s", "2"); !errors.Is(err, client.ErrProtected) {
		t.Errorf("got %v, want ErrProtected", err)
	}
	noError(t, db.Client().SetProtection(ctx, "s", false))
	noError(t, db.Trim(ctx, "s", "2"))
}

func TestConsumeAndCleanUp(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	_, err := db.AppendRows(ctx, "s", []strandline.Record{{Time: 1, Payload: []byte("a")}, {Payload: []byte("b")}}, strandline.AppendOptions{})
	noError(t, err)
	consume := func(want string, result, wantErr error) {
		t.Helper()
		got := ""
		err := db.Client().Consume(ctx, "s", strandline.ConsumeOptions{Name: "c"}, func(rows []strandline.Row) error {
			for _, row := range rows {
				got += string(row.Payload)
			}
			return result
		})
		if got != want || !errors.Is(err, wantErr) {
			t.Errorf("consumed %q (%v), want %q (%v)", got, err, want, wantErr)
		}
	}
	failure := errors.New("handler failed")
	consume("ab", failure, failure)
	if cursors, err := db.Client().Cursors(ctx, "s"); err != nil || len(cursors) != 1 || cursors[0].Lag != 2 {
		t.Errorf("cursors: %+v, %v", cursors, err)
	}
	consume("ab", nil, nil)
	consume("", nil, nil)
	_, err = db.Client().ResetCursor(ctx, "s", "c", "start")
	noError(t, err)
	_, err = db.Client().TrimBefore(ctx, "s", time.Unix(1, 0))
	noError(t, err)
	consume("", nil, strandline.ErrTrimmed)
	noError(t, db.Client().RemoveCursor(ctx, "s", "c"))
	consume("b", nil, nil)

	rule := strandline.RetentionRule{Age: "7d"}
	noError(t, db.Client().SetRetention(ctx, rule))
	rows := int64(0)
	for s, err := range db.Client().DescribeStreams(ctx, "") {
		noError(t, err)
		if rows += s.Details.Rows; s.Details.Retention == nil || *s.Details.Retention != rule || s.Details.LastWrite.IsZero() {
			t.Errorf("details: %+v", s.Details)
		}
	}
	_, err = db.Append(ctx, "s2", []byte("kept"))
	noError(t, err)
	_, err = db.Client().Delete(ctx, "s")
	noError(t, err)
	var live []string
	for s, err := range db.Client().ListStreams(ctx, strandline.ListOptions{Live: true}) {
		noError(t, err)
		live = append(live, s.Name)
	}
	if len(live) != 1 || live[0] != "s2" {
		t.Errorf("live streams: %v", live)
	}
	if n, err := db.Client().DeletePrefix(ctx, "s", strandline.DeleteOptions{}); rows != 1 || n.Streams != 1 || err != nil {
		t.Errorf("listed %d rows, deleted %d streams: %v", rows, n.Streams, err)
	}
}

func TestClientStatusAndExplain(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db := open(t, strandline.Options{Dir: t.TempDir(), Shards: 2})
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, errors.Join(err, db.Flush(ctx)))
	var report health.Report
	noError(t, db.Client().Status(ctx, &report))
	if report.Streams != 1 || len(report.Shards) != 2 || report.Problems == nil {
		t.Errorf("status: %+v", report.Status)
	}
	var row check.Explanation
	noError(t, db.Client().Explain(ctx, client.Question{Stream: "s", Pos: "last"}, &row))
	if row.Situation != check.IsLive {
		t.Errorf("explain: %+v", row)
	}
}
