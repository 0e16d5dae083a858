package localtier

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
)

func (f *fleet) expectEvidence(want bool) {
	f.Helper()
	e, err := lostcommits.ReadEvidence(f.Context(), f.cat)
	noError(f.T, err)
	if (e != nil) != want || want && !strings.Contains(e.Detail, "offset commits") {
		f.Errorf("evidence %+v, want some: %t", e, want)
	}
}

func TestIdleWriterReportsOnlyLostHeartbeats(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*fleet, *fleetWriter){
		"keeps running": func(*fleet, *fleetWriter) { time.Sleep(2 * assign.Heartbeat) },
		"stops":         func(f *fleet, w *fleetWriter) { noError(f.T, w.Close(f.Context())) },
		"restarts":      func(f *fleet, w *fleetWriter) { w.kill(); f.start("a") },
	} {
		t.Run(name, func(t *testing.T) {
			for _, lost := range []bool{false, true} {
				withFleet(t, 1, func(f *fleet) {
					a := f.start("a")
					standby := f.cat.Snapshot()
					time.Sleep(3 * assign.Heartbeat)
					if lost {
						f.cat.Restore(standby)
					} else {
						f.promoteDatabase()
					}
					then(f, a)
					f.expectEvidence(lost)
				})
			}
		})
	}
}

func TestStaticWriterReportsOnlyLostHeartbeats(t *testing.T) {
	t.Parallel()
	static := func(o *Options) { o.Auto = false }
	for _, c := range []struct{ lost, restarts bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		withFleet(t, 1, func(f *fleet) {
			a := f.startMirroring(static)
			time.Sleep(2 * witnessEvery)
			standby := f.cat.Snapshot()
			time.Sleep(2*witnessEvery + time.Second)
			if c.restarts {
				a.kill()
			}
			if c.lost {
				f.cat.Restore(standby)
			} else {
				f.promoteDatabase()
			}
			if c.restarts {
				f.start("a", static)
			}
			time.Sleep(3 * witnessEvery)
			f.expectEvidence(c.lost)
			if beats, err := catalog.AllState(f.Context(), f.cat, statetable.SessionBeats); len(beats) != 1 {
				f.Errorf("%+v: the heartbeats are %v (%v), want one", c, beats, err)
			}
		})
	}
}

func TestTakeoverAfterAFalseDeclarationReportsTheFailover(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.startMirroring(func(*Options) {})
		b := f.start("b")
		standby := f.cat.Snapshot()
		noError(f.T, a.put(AckMirrored))
		time.Sleep(assign.Heartbeat)
		a.kill()
		f.cat.Restore(standby)
		f.after(2*assign.DeadAfter, "[1]", b)
		f.expectEvidence(true)
		if failovers, err := stranded.List(f.Context(), f.cat); len(failovers) != 1 || !failovers[0].Mirrored {
			f.Errorf("failovers %+v (%v), want one of mirrored rows", failovers, err)
		}
	})
}

func TestHeartbeatsRaiseNoFalseAlarm(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		var calls atomic.Int64
		var afterCall func() error
		cat := verbs.Around(f.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			calls.Add(1)
			err, hook := do(ctx), afterCall
			if afterCall = nil; hook != nil {
				return hook()
			}
			return err
		})
		ctx, put := f.Context(), assign.Member{ID: "m"}.Put()
		h := lostcommits.NewHeartbeats(cat, "m", slog.New(slog.DiscardHandler))
		send := func() {
			f.Helper()
			noError(f.T, h.Send(ctx, put))
			f.expectEvidence(false)
		}
		send()
		send()
		noError(f.T, h.CompareIfOverdue(ctx))
		if n := calls.Load(); n != 2 {
			f.Errorf("two heartbeats made %d calls", n)
		}

		for _, undone := range []bool{false, true} { // a heartbeat with an unknown outcome
			before := f.cat.Snapshot()
			afterCall = func() error { return catalog.ErrAmbiguous }
			if h.Send(ctx, put) == nil {
				f.Fatal("the heartbeat was acknowledged")
			}
			noError(f.T, h.Compare(ctx))
			if undone {
				f.cat.Restore(before)
			}
			send()
		}

		// A peer deletes the record.
		_, err := f.cat.UpdateState(ctx, catalog.StateChange{Key: put.Key, Expect: catalog.AnyVersion, Delete: true})
		noError(f.T, err)
		f.promoteDatabase()
		send()

		// A standby is read before it has finished replaying.
		replaying := f.cat.Snapshot()
		send()
		complete := f.cat.Snapshot()
		f.cat.Restore(replaying)
		afterCall = func() error { f.cat.RestoreUnseen(complete); return nil }
		noError(f.T, h.Compare(ctx))
		send()
	})
}

func FuzzDecodeBeat(f *testing.F) {
	f.Add(encodeBeat(&lostcommits.Beat{Key: assign.MemberPrefix + "a", Version: 7, Time: time.Unix(1, 2)}))
	f.Add(make([]byte, beatHeader))
	f.Fuzz(func(t *testing.T, b []byte) {
		if beat := decodeBeat(b); beat != nil && !bytes.Equal(encodeBeat(beat), b) {
			t.Errorf("%x decodes to %+v, which encodes differently", b, beat)
		}
	})
}
