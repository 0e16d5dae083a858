package httpapi

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// slowAndMoved delays multi-stream appends to shard 0, and refuses those to shard 1 as during a handover.
type slowAndMoved struct {
	*localtier.Writer
	newOwner string
	release  chan struct{}
}

func (w slowAndMoved) AppendMany(ctx context.Context, appends []localtier.StreamAppend) {
	for i := range appends {
		if segment.ShardOf(appends[i].Stream, 2) == 1 {
			appends[i].Err = &localtier.NotOwnerError{Shard: 1, Owner: w.newOwner}
			continue
		}
		<-w.release
		w.Writer.AppendMany(ctx, appends[i:i+1])
	}
}

// The new owner is the same broker, so the test needs no network.
func TestSlowShardDoesNotDelayAMovedOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStorage(t, 2)
		s.open(false)
		defer func() { s.must(s.writer.Close(t.Context())) }()
		w := slowAndMoved{Writer: s.writer, newOwner: "self", release: make(chan struct{})}
		b := broker.Parts{Catalog: s.cat}.New(broker.RoleWriter, broker.Options{AutoAddress: w.newOwner})
		b.Serve(w, s.topo)
		appends := make([]broker.Append, 2)
		for shard := range segment.Shard(2) {
			stream, _ := nameOnShard("s", shard)
			appends[shard] = broker.Append{Stream: stream, Rows: []segment.Row{{Payload: []byte("a")}}, Ack: localtier.AckLocal}
		}
		go func() {
			defer close(w.release)
			synctest.Wait()
			if n := s.storedRows(); n != 1 {
				t.Errorf("%d rows are stored while shard 0 is blocked, want the one of shard 1", n)
			}
		}()
		results, err := b.As(broker.Caller{}).AppendMany(t.Context(), appends)
		s.must(err)
		for _, r := range results {
			s.must(r.Err)
		}
		if n := s.storedRows(); n != len(appends) {
			t.Errorf("%d rows are stored, want %d", n, len(appends))
		}
	})
}
