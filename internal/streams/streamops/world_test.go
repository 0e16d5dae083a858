package streamops

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

const day = 24 * time.Hour

// world is a Manager over an in-memory deployment with one shard and a manual clock.
type world struct {
	*tiertest.Tier
	*Manager
	ctx   context.Context
	calls atomic.Int64 // catalog operations of the Manager
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{Tier: tiertest.New(t, nil), ctx: t.Context()}
	reader, err := coldload.New(w.Catalog, w.Classes, coldload.Config{})
	w.ok(err)
	w.Manager = New(verbs.Around(w.Catalog, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		w.calls.Add(1)
		return do(ctx)
	}), w.Classes, reader)
	return w
}

func (w *world) ok(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// write uploads one slot with a row for each name.
func (w *world) write(streams ...string) {
	writes := make([]tiertest.Write, len(streams))
	for i, name := range streams {
		writes[i] = tiertest.Write{Stream: name, Rows: 1, Size: 16}
	}
	w.Slot(writes...)
}

func (w *world) rule(prefix string, age time.Duration) {
	w.T.Helper()
	w.ok(w.ChangeRule(w.ctx, RuleChange{Prefix: prefix, Age: age}))
}

// expireAfter advances the clock, runs expiry, and returns its number of catalog operations.
func (w *world) expireAfter(d time.Duration) int64 {
	w.T.Helper()
	w.Clock.Advance(d)
	w.calls.Store(0)
	_, err := w.Expire(w.inSession(), context.Cause)
	w.ok(err)
	return w.calls.Load()
}

// inSession binds a context to the database session, as the auditor and the broker do before they call the Manager.
func (w *world) inSession() context.Context {
	w.T.Helper()
	session, err := w.Catalog.Session(w.ctx)
	w.ok(err)
	return catalog.Within(w.ctx, session)
}

func (w *world) seqsFrom(stream string, from segment.Pos) (seqs []segment.Seq) {
	w.T.Helper()
	for row, err := range w.reader.Rows(w.ctx, stream, from, segment.Pos{}) {
		w.ok(err)
		seqs = append(seqs, row.Seq)
	}
	return seqs
}

func (w *world) wantRows(stream string, want ...segment.Seq) {
	w.T.Helper()
	if got := w.seqsFrom(stream, segment.Pos{}); !slices.Equal(got, want) {
		w.T.Errorf("stream %q has rows %v, want %v", stream, got, want)
	}
}

func pos(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: 1, Seq: seq} }

func notFound() error { return catalog.ErrNotFound }
