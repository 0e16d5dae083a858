package localtier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// startForOutage starts a writer with a separate catalog, a lease of five minutes and one absorbed row.
func (f *fleet) startForOutage(upgraded bool, change ...func(*Options)) *fleetWriter {
	f.Helper()
	w := f.start("a", append(change, func(o *Options) {
		o.Catalog, o.Config.LeaseTime = memory.Separate(o.Catalog), DefaultLeaseTime
		if upgraded {
			noError(f.T, formatlevel.Upgrade(f.Context(), f.cat))
		}
	})...)
	noError(f.T, w.put(AckShared))
	time.Sleep(10 * time.Second)
	if o := w.Outage(); o != nil {
		f.Fatalf("a healthy writer has an outage: %+v", o)
	}
	return w
}

func (f *fleet) expectOutage(w *fleetWriter, continues bool, limit OutageLimit) *Outage {
	f.Helper()
	o := w.Outage()
	if o == nil || o.AppendsContinue != continues || o.Limit != limit || o.Until.IsZero() == continues {
		f.Fatalf("the outage is %+v, want appends to continue: %t, with the limit %q", o, continues, limit)
	}
	return o
}

func (f *fleet) expectNoFailure(w *fleetWriter) {
	f.Helper()
	noError(f.T, w.Ready())
	if st := w.Status()[0]; st.Stalled != "" {
		f.Fatalf("the shard is stalled: %s", st.Stalled)
	}
}

func TestOutageLastsUntilTheLeaseEnds(t *testing.T) {
	t.Parallel()
	for _, auto := range []bool{true, false} {
		withFleet(t, 1, func(f *fleet) {
			w := f.startForOutage(true, func(o *Options) { o.Auto = auto })
			w.noCatalog.Store(true)
			const appends = 3
			for range appends {
				noError(f.T, w.put(AckShared))
				time.Sleep(40 * time.Second)
				f.expectNoFailure(w)
			}
			o := f.expectOutage(w, true, LimitLease)
			if o.StoredSlots != appends || !o.Until.Equal(w.Status()[0].LeaseEnd) {
				f.Errorf("the outage is %+v", o)
			}
			time.Sleep(time.Until(o.Until) + time.Second)
			f.expectOutage(w, false, LimitLease)
			if err := w.Ready(); !errors.Is(err, ErrLeaseLost) {
				f.Errorf("Ready() = %v after the lease has ended", err)
			}
			w.noCatalog.Store(false)
			time.Sleep(15 * time.Second)
			if f.expectNoFailure(w); w.Outage() != nil {
				f.Errorf("the outage has not ended: %+v", w.Outage())
			}
		})
	}
}

func TestCatchUpIsNoFailure(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.startForOutage(true)
		w.noCatalog.Store(true)
		noError(f.T, w.put(AckShared))
		time.Sleep(2 * time.Minute)
		absorbing := make(chan struct{})
		defer close(absorbing)
		hang := func(v verbs.Verb) {
			if v.Name == "AbsorbSlot" {
				<-absorbing
			}
		}
		w.onVerb.Store(&hang)
		time.Sleep(5 * time.Second)
		w.noCatalog.Store(false)
		time.Sleep(5 * time.Second)
		f.expectNoFailure(w)
		if st := w.Status()[0]; w.Outage() != nil || st.LastError != "" || st.StoredSlots != 1 {
			f.Errorf("the outage is %+v, with %d stored slots and the error %q", w.Outage(), st.StoredSlots, st.LastError)
		}
		// An absorb that keeps hanging while the catalog responds is a stall again.
		f.expectStall(w, 90*time.Second, true)
	})
}

func TestOutageNamesWhatStopsAppends(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.startForOutage(false)
		w.noCatalog.Store(true)
		time.Sleep(15 * time.Second)
		f.expectOutage(w, false, LimitFormatLevel)
	})
	withFleet(t, 1, func(f *fleet) {
		w := f.startForOutage(true)
		w.noCatalog.Store(true)
		w.noBucket.Store(true)
		go func() { _ = w.put(AckShared) }() // it fails when the writer is killed
		time.Sleep(15 * time.Second)
		f.expectOutage(w, false, LimitUploads)
	})
	withFleet(t, 1, func(f *fleet) {
		w := f.startForOutage(true, func(o *Options) {
			o.Config.WAL.SegmentBytes, o.Config.MaxUnpublished = segment.MinSegmentBytes, 4*segment.MinSegmentBytes
		})
		w.noCatalog.Store(true)
		_, err := w.Append(f.Context(), "s", []segment.Row{{Payload: make([]byte, segment.MinSegmentBytes/4)}}, AckShared)
		noError(f.T, err)
		time.Sleep(5 * time.Second)
		f.expectOutage(w, true, LimitUnpublished)
	})
}

func TestOneOutageDoesNotProlongThePauseOfTheNext(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.startForOutage(true)
		hang := func(v verbs.Verb) {
			if v.Name == "AbsorbSlot" {
				time.Sleep(30 * time.Second)
			}
		}
		w.onVerb.Store(&hang)
		for range 2 {
			ctx, cancel := context.WithTimeout(f.Context(), 3*time.Second)
			_, err := w.Append(ctx, "s", []segment.Row{{}}, AckShared)
			cancel()
			time.Sleep(time.Minute)
			noError(f.T, err)
		}
	})
}
