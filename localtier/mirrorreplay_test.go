package localtier

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/memory"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/faultstore"
	"github.com/strandline/strandline/objstore/memstore"
	"github.com/strandline/strandline/segment"
)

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
	ctx, bucket, cat := t.Context(), memstore.New(memstore.Options{}), memory.New(memory.Options{})
	_, err := cat.Init(ctx, uuid.New())
	noError(t, err)
	topo, err := cat.EnsureTopology(ctx, catalog.Topology{
		Epoch: 1, Shards: 1, Class: segment.ClassStandard, Buckets: []string{"mem"}, Settle: true, State: catalog.TopologyOpen,
	})
	noError(t, err)
	chainRow := func() catalog.ChainRow {
		row, err := cat.Chain(ctx, segment.Chain{Epoch: 1})
		noError(t, err)
		return row
	}
	open := func(beforeRequest func()) (*Writer, error) {
		store, err := objstore.New(faultstore.Wrap(bucket, func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Before: beforeRequest}
		}), objstore.Config{})
		noError(t, err)
		cfg := Config{MinFreeDisk: -1}
		cfg.WAL.FS, cfg.WAL.SegmentAge = powercut.New(), time.Hour
		return Open(ctx, Options{
			Dir: "/w", Catalog: cat, Topology: topo, Config: cfg, Steal: true, Classes: objstore.Classes{string(topo.Class): {store}},
		})
	}

	owner := &slowBucket{t: t, streams: []string{"s"}}
	owner.writer, err = open(nil)
	noError(t, err)
	owner.enableMirror()
	owner.append("s", 1, ack)
	abandon(t, owner.writer)

	var requests atomic.Int64
	firstTerm := chainRow().Term
	stalled, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		taker, err := open(func() {
			if chainRow().Term > firstTerm && requests.Add(1) == request {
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
	before := chainRow()
	close(resume)
	if err := <-done; err != nil && !errors.Is(err, ErrHeld) {
		t.Errorf("the stalled takeover returned %v, want ErrHeld", err)
	}
	owner.append("s", 1, AckMirrored)
	noError(t, owner.writer.Flush(ctx))
	if after := chainRow(); after.NextSeq != before.NextSeq+2 || after.AbsorbedEnd != before.AbsorbedEnd+1 {
		t.Errorf("the chain went from %+v to %+v, want one more slot with two rows", before, after)
	}
}
