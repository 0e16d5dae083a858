package localtier

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// sentAppend is an append of one row. A time of 0 gets the writer's.
type sentAppend struct {
	stream, producer string
	sequence         uint64
	payload          string
	time             int64
	keyed            bool
}

func (f *fleet) appendAll(w *fleetWriter, ack Ack, appends ...sentAppend) {
	f.Helper()
	for _, a := range appends {
		o := AppendOptions{Ack: ack, Producer: Producer{a.producer, a.sequence}, Keyed: a.keyed}
		_, err := w.AppendWith(f.Context(), a.stream, []segment.Row{{Time: a.time, Payload: []byte(a.payload)}}, o)
		noError(f.T, err)
	}
}

// strand leaves appends in a's quarantine, with b as the new owner.
func (f *fleet) strand(appends ...sentAppend) (a, b *fleetWriter) {
	a = f.start("a")
	f.write(a, AckShared, "s")
	f.appendAll(a, AckLocal, appends...)
	a.kill()
	time.Sleep(fleetLease)
	b = f.start("b", stealing)
	return f.start("a"), b
}

func appendOf(producer string, sequence uint64) sentAppend {
	return sentAppend{stream: "s", producer: producer, sequence: sequence, payload: "row"}
}

func TestSalvageSkipsResentAppends(t *testing.T) {
	t.Parallel()
	type appends = []sentAppend
	p1, p2 := appendOf("p", 1), appendOf("p", 2)
	keyed, otherRows, otherStream, at5, at6 := p1, p1, p1, p1, p1
	keyed.keyed, otherRows.payload, otherStream.stream, at5.time, at6.time = true, "other", "t", 5, 6
	for name, c := range map[string]struct {
		left, later appends
		resent      uint64
	}{
		"not resent":            {appends{p1}, nil, 0},
		"producer":              {appends{p1}, appends{p1}, 1},
		"key":                   {appends{keyed}, appends{keyed}, 1},
		"explicit time":         {appends{at5}, appends{at5}, 1},
		"only the last":         {appends{p1, p2, appendOf("q", 1)}, appends{p2, appendOf("p", 3)}, 1},
		"all":                   {appends{p1, p2}, appends{p1, p2}, 2},
		"under a resumed name":  {appends{p1, p2}, appends{appendOf("p/resumed-2", 1), appendOf("p/resumed-2", 2)}, 1},
		"of a resumed name":     {appends{appendOf("p/resumed-2", 1)}, appends{appendOf("p/resumed-2", 1)}, 1},
		"other rows":            {appends{p1}, appends{otherRows}, 0},
		"another explicit time": {appends{at5}, appends{at6}, 0},
		"another stream":        {appends{p1}, appends{otherStream}, 0},
		"another producer":      {appends{p1}, appends{appendOf("q", 1)}, 0},
		"no producer":           {appends{appendOf("", 0)}, appends{appendOf("", 0)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFleet(t, 1, func(f *fleet) {
				a, b := f.strand(c.left...)
				f.appendAll(b, AckLocal, c.later...) // unpublished when the salvage starts
				before, want := b.Status()[0].NextSeq, uint64(len(c.left))-c.resent
				if got := f.salvage(a, b, SalvageOptions{}); got.Rows != want || got.Resent["s"] != c.resent || len(got.Skipped)+len(got.Unchecked) > 0 {
					f.Errorf("got %+v, want %d rows appended and %d resent", got, want, c.resent)
				}
				if got := f.salvage(a, b, SalvageOptions{IncludeDeleted: true}); got.Resent["s"] != c.resent {
					f.Errorf("the second run gave %+v", got)
				}
				if grown := uint64(b.Status()[0].NextSeq - before); grown != want {
					f.Errorf("the log grew by %d rows, want %d", grown, want)
				}
			})
		})
	}
}

func TestSalvageOfDeletedRowsSkipsResentAppends(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, b := f.strand(appendOf("p", 1), appendOf("p", 2))
		f.appendAll(b, AckShared, appendOf("", 0), appendOf("p", 2))
		f.trim("s", 3)
		if got := f.salvage(a, b, SalvageOptions{}); got.Skipped["s"] != 2 {
			f.Errorf("got %+v", got)
		}
		if got := f.salvage(a, b, SalvageOptions{IncludeDeleted: true}); got.Rows != 1 || got.Resent["s"] != 1 {
			f.Errorf("with IncludeDeleted: %+v", got)
		}
	})
}

func TestSalvageReadsOnlyUntilItKnows(t *testing.T) {
	t.Parallel()
	const later = salvage.ResentPage + 2
	for name, c := range map[string]struct {
		producer       string
		first          sentAppend
		slots, flushes int64
	}{
		"no producer":        {"", appendOf("", 0), 0, 0},
		"resent":             {"p", appendOf("p", 2), 1, 1},
		"producer continued": {"p", appendOf("p", 3), 1, 1},
		"never resent":       {"p", appendOf("q", 1), 1 + later, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFleet(t, 1, func(f *fleet) {
				left := []sentAppend{appendOf("", 0)}
				if c.producer != "" {
					left = []sentAppend{appendOf(c.producer, 1), appendOf(c.producer, 2)}
				}
				a, b := f.strand(left...)
				f.appendAll(b, AckShared, c.first)
				for range later {
					f.write(b, AckShared, "s")
				}
				store, flushes := newStore(f.T, f.mem), int64(0)
				f.salvage(a, b, SalvageOptions{
					Classes: objstore.Classes{string(segment.ClassStandard): {store}},
					Flush:   func(context.Context, segment.Shard) error { flushes++; return nil },
				})
				if gets := store.Counters().Requests[objstore.OpGet]; gets != 2*c.slots || flushes != c.flushes {
					f.Errorf("%d GETs and %d flushes, want %d and %d", gets, flushes, 2*c.slots, c.flushes)
				}
			})
		})
	}
}

func TestSalvageDropsNoRowsThatItCannotCheck(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, b := f.strand(appendOf("p", 1), appendOf("q", 1))
		f.appendAll(b, AckShared, appendOf("p", 1), appendOf("q", 1))

		refused := errors.New("refused")
		got, err := f.trySalvage(a, b, SalvageOptions{Flush: func(context.Context, segment.Shard) error { return refused }})
		if !errors.Is(err, refused) || got.Rows > 0 || len(got.Resent) > 0 {
			f.Errorf("without a flush: %+v, %v", got, err)
		}
		a.noBucket.Store(true)
		got, err = f.trySalvage(a, b, SalvageOptions{Classes: a.classes})
		if !errors.Is(err, objstore.ErrUnavailable) || got.Rows > 0 || len(got.Resent) > 0 {
			f.Errorf("without the bucket: %+v, %v", got, err)
		}

		plan, err := f.cat.Plan(f.Context(), catalog.PlanRequest{Stream: "s"})
		noError(f.T, err)
		_, err = f.mem.Delete(f.Context(), []string{plan.Refs[1].Key})
		noError(f.T, err)
		got = f.salvage(a, b, SalvageOptions{})
		if got.Rows != 1 || !maps.Equal(got.Resent, map[string]uint64{"s": 1}) || strings.Join(got.Unchecked, " ") != "s" {
			f.Errorf("with the first retry's object missing: %+v", got)
		}
	})
}
