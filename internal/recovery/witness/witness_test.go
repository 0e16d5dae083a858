package witness_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

type site struct {
	t          *testing.T
	cat        *memory.Catalog
	classes    objstore.Classes
	fault      func(faultstore.Call) faultstore.Fault
	gets, puts atomic.Int64
}

func newSite(t *testing.T) *site {
	s := &site{t: t, cat: memory.New(memory.Options{})}
	store, err := objstore.New(faultstore.Wrap(memstore.New(memstore.Options{}), func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpPut {
			s.puts.Add(1)
		} else {
			s.gets.Add(1)
		}
		if s.fault == nil {
			return faultstore.Fault{}
		}
		return s.fault(c)
	}), objstore.Config{Attempts: 1})
	s.must(err)
	s.classes = objstore.Classes{"standard": {store}}
	_, err = s.cat.Init(t.Context(), uuid.New())
	s.must(err)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) stale(err error) {
	s.t.Helper()
	if !witness.IsStale(err) || !strings.Contains(err.Error(), "strandline rebuild") {
		s.t.Fatalf("want a stale catalog, got %v", err)
	}
}

func (s *site) process() *witness.Witness { return witness.New(s.cat, s.classes) }

func TestRestoredCatalogNeverCatchesUp(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	backups := []*memory.Snapshot{s.cat.Snapshot()}
	early := s.process()
	s.must(early.Advance(ctx))
	backups = append(backups, s.cat.Snapshot())
	s.must(s.process().Advance(ctx))
	newest := s.cat.Snapshot()
	for _, backup := range backups {
		s.cat.Restore(backup)
		for range 3 {
			s.stale(early.Advance(ctx))
			s.stale(s.process().Advance(ctx))
			s.stale(s.process().Check(ctx))
		}
	}
	s.cat.Restore(newest)
	s.must(early.Advance(ctx))
}

// Record versions repeat after a restore, so a delayed compare-and-set must also match the nonce.
func TestDelayedCommitCannotHideARestore(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	early := s.process()
	s.must(early.Advance(ctx))
	backup := s.cat.Snapshot()
	s.must(s.process().Advance(ctx))
	delayed := verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Mutates {
			s.cat.Restore(backup)
			s.stale(early.Advance(ctx))
		}
		return do(ctx)
	})
	s.stale(witness.New(delayed, s.classes).Advance(ctx))
	s.stale(s.process().Check(ctx))
}

func TestInterruptedAdvanceRaisesNoAlarm(t *testing.T) {
	for _, kind := range []faultstore.Kind{faultstore.NotApplied, faultstore.AnswerLost} {
		s, ctx := newSite(t), t.Context()
		for range 3 {
			puts := s.puts.Load()
			s.fault = func(faultstore.Call) faultstore.Fault {
				if s.puts.Load() == puts {
					return faultstore.Fault{}
				}
				return faultstore.Fault{Kind: kind, Err: objstore.ErrAmbiguous}
			}
			if err := s.process().Advance(ctx); err == nil || witness.IsStale(err) {
				t.Fatalf("an advance during an outage returned %v", err)
			}
			s.fault = nil
			s.must(s.process().Check(ctx))
		}
		// Publishing the pending mark alone would not cover commits made after it.
		backup := s.cat.Snapshot()
		s.must(s.process().Advance(ctx))
		s.cat.Restore(backup)
		s.stale(s.process().Check(ctx))
	}
}

func TestContendingProcesses(t *testing.T) {
	s := newSite(t)
	var wg sync.WaitGroup
	for range 32 {
		w := s.process()
		for range 2 {
			wg.Go(func() {
				for range 10 {
					if err := errors.Join(w.Advance(t.Context()), w.Check(t.Context())); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	wg.Wait()
}

func TestShardsShareAnAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		w := witness.New(verbs.Around(s.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			time.Sleep(time.Millisecond)
			return do(ctx)
		}), s.classes)
		var wg sync.WaitGroup
		for range 256 {
			wg.Go(func() {
				if err := w.Advance(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if s.puts.Load() != 1 || s.gets.Load() != 1 {
			t.Errorf("%d PUTs and %d GETs, want one of each", s.puts.Load(), s.gets.Load())
		}
	})
}

func TestDeletedWitnessIsWrittenAgain(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	w := s.process()
	s.must(w.Advance(ctx))
	backup := s.cat.Snapshot()
	_, err := s.classes["standard"].Delete(ctx, []string{witness.Key})
	s.must(errors.Join(err, w.Check(ctx), w.Advance(ctx)))
	s.cat.Restore(backup)
	s.stale(s.process().Check(ctx))
}

func TestRevokeAndAdopt(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	_, err := s.classes["standard"].First().PutOnce(ctx, witness.Key, []byte("damaged"), nil)
	s.must(err)
	first, err := witness.Revoke(ctx, s.classes, 1)
	s.must(err)
	s.stale(s.process().Check(ctx))
	second, err := witness.Revoke(ctx, s.classes, 1)
	s.must(errors.Join(err, witness.Adopt(ctx, s.cat, first)))
	s.stale(s.process().Advance(ctx))
	s.must(errors.Join(witness.Adopt(ctx, s.cat, second), s.process().Advance(ctx)))
}

func TestMarksKeepTheNewestEntry(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t), t.Context()
	newest := witness.Entry{Generation: 1, Number: 7}
	s.must(errors.Join(s.process().Record(ctx, newest), s.process().Record(ctx, witness.Entry{Number: 9}), s.process().Advance(ctx)))
	mark, err := witness.Revoke(ctx, s.classes, 2)
	if s.must(err); mark.Entry() != newest {
		t.Errorf("%v names entry %v", mark, mark.Entry())
	}
}

func FuzzMarkEntry(f *testing.F) {
	f.Add("A.1.7")
	f.Add("A.4294967296.1")
	f.Fuzz(func(t *testing.T, nonce string) {
		if e := (witness.Mark{Nonce: nonce}).Entry(); e != (witness.Entry{}) && strings.Count(nonce, ".") < 2 {
			t.Errorf("%q names entry %v", nonce, e)
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"version":1,"generation":0,"count":1,"nonce":"A","crc":"00000000"}` + "\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := witness.Decode(b); err != nil && m != (witness.Mark{}) {
			t.Errorf("%q was rejected but returned %v", b, m)
		}
	})
}
