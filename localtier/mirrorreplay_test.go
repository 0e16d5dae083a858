package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// takeoverTier is one shard in memory, which each new writer takes at once.
type takeoverTier struct {
	t      *testing.T
	bucket objstore.Driver
	cat    *memory.Catalog
	topo   catalog.Topology
}

func newTakeoverTier(t *testing.T) *takeoverTier {
	t.Helper()
	cat := memory.New(memory.Options{})
	_, err := cat.Init(t.Context(), uuid.New())
	noError(t, err)
	topo, err := cat.EnsureTopology(t.Context(), catalog.Topology{
		Epoch: 1, Shards: 1, Class: segment.ClassStandard, Buckets: []string{"mem"}, Settle: true, State: catalog.TopologyOpen,
	})
	noError(t, err)
	return &takeoverTier{t: t, bucket: memstore.New(memstore.Options{}), cat: cat, topo: topo}
}

func (x *takeoverTier) chainRow() catalog.ChainRow {
	row, err := x.cat.Chain(x.t.Context(), segment.Chain{Epoch: 1})
	noError(x.t, err)
	return row
}

func (x *takeoverTier) open(ctx context.Context, disk wal.FS, beforeRequest func()) (*Writer, error) {
	store, err := objstore.New(faultstore.Wrap(x.bucket, func(faultstore.Call) faultstore.Fault {
		return faultstore.Fault{Before: beforeRequest}
	}), objstore.Config{})
	noError(x.t, err)
	cfg := Config{MinFreeDisk: -1}
	cfg.WAL.FS, cfg.WAL.SegmentAge = disk, time.Hour
	return Open(ctx, Options{
		Dir: "/w", Catalog: x.cat, Topology: x.topo, Config: cfg, Steal: true, Classes: objstore.Classes{string(x.topo.Class): {store}},
	})
}

// A takeover stalls at each of its bucket requests in turn, while another writer takes the shard.
func TestStalledTakeoverLeavesItsSuccessorsRowsAlone(t *testing.T) {
	t.Parallel()
	for _, ack := range []Ack{AckShared, AckMirrored} {
		for request, stalled := int64(1), true; stalled; request++ {
			stalled = false
			t.Run(fmt.Sprintf("%s/%d", ack, request), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					stallTakeover(t, ack, request, func() { stalled = true })
				})
			})
			if request == 1 && !stalled {
				t.Error("the takeover never stalled")
			}
		}
	}
}

// stallTakeover counts requests from the start of the takeover's term. ack is that of the first owner's last row.
func stallTakeover(t *testing.T, ack Ack, request int64, onStall func()) {
	t.Helper()
	ctx, tier := t.Context(), newTakeoverTier(t)
	open := func(beforeRequest func()) (*Writer, error) { return tier.open(ctx, powercut.New(), beforeRequest) }

	var err error
	owner := &slowBucket{t: t, streams: []string{"s"}}
	owner.writer, err = open(nil)
	noError(t, err)
	owner.enableMirror()
	owner.append("s", 1, ack)
	abandon(t, owner.writer)

	var requests atomic.Int64
	firstTerm := tier.chainRow().Term
	stalled, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		taker, err := open(func() {
			if tier.chainRow().Term > firstTerm && requests.Add(1) == request {
				close(stalled)
				<-resume
			}
		})
		if err == nil {
			abandon(t, taker)
		}
		done <- err
	}()
	select {
	case err := <-done:
		noError(t, err)
		return
	case <-stalled:
		onStall()
	}

	owner.writer, err = open(nil)
	noError(t, err)
	defer abandon(t, owner.writer)
	owner.append("s", 1, AckMirrored)
	before := tier.chainRow()
	close(resume)
	if err := <-done; err != nil && !errors.Is(err, ErrHeld) {
		t.Errorf("the stalled takeover returned %v, want ErrHeld", err)
	}
	owner.append("s", 1, AckMirrored)
	noError(t, owner.writer.Flush(ctx))
	if after := tier.chainRow(); after.NextSeq != before.NextSeq+2 || after.AbsorbedEnd != before.AbsorbedEnd+1 {
		t.Errorf("the chain went from %+v to %+v, want one more slot with two rows", before, after)
	}
}

// A takeover publishes the mirrored part of a segment and dies. The owner returns with the whole segment.
func TestReturningOwnerPublishesConsumersThatWereNotMirrored(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(context.Context, *Writer) error
		create string
		want   string
	}{
		{"created", func(ctx context.Context, w *Writer) error {
			_, err := w.shards[0].createLocally(ctx, "new", 0)
			return err
		}, "new", "[{new 0} {old 1}]"},
		{"removed", func(ctx context.Context, w *Writer) error { return w.RemoveConsumer(ctx, 0, "old") }, "old", "[{old 0}]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tier, disk := newTakeoverTier(t), powercut.New()
				first, err := tier.open(t.Context(), disk, nil)
				noError(t, err)
				owner := &slowBucket{t: t, streams: []string{"s"}, writer: first}
				owner.enableMirror()
				mustCreate(t, first, "old", 1)
				owner.append("s", 1, AckMirrored)
				noError(t, c.change(t.Context(), first))
				sealAndAbandon(t, first)
				tier.dieBeforeFence()

				returned, err := tier.open(t.Context(), disk, nil)
				noError(t, err)
				defer abandon(t, returned)
				mustCreate(t, returned, c.create, 0)
				if got := fmt.Sprint(tier.chainRow().Consumers); got != c.want {
					t.Errorf("the catalog has the consumers %s, want %s", got, c.want)
				}
			})
		})
	}
}

// sealAndAbandon stops a writer whose last segment is sealed, but not uploaded.
func sealAndAbandon(t *testing.T, w *Writer) {
	t.Helper()
	s := w.shards[0]
	s.end()
	s.running.Wait()
	_, err := s.wal.Seal(t.Context())
	noError(t, err)
	abandon(t, w)
}

// dieBeforeFence runs a takeover until it has published the mirrored rows.
func (x *takeoverTier) dieBeforeFence() {
	before := x.chainRow().NextSeq
	ctx, die := context.WithCancel(x.t.Context())
	defer die()
	_, err := x.open(ctx, powercut.New(), func() {
		if x.chainRow().NextSeq > before {
			die()
		}
	})
	if !errors.Is(err, context.Canceled) {
		x.t.Fatalf("the takeover returned %v, want it cancelled", err)
	}
}
