package catalogtest

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// testState checks the state store.
func testState(t *testing.T, open Open) {
	w := NewWorld(t, open)
	s := w.C
	_, err := s.GetState(w.Ctx, "a")
	w.Is(err, catalog.ErrNotFound, "")
	stateVersions(t, w, s)
	stateListing(t, w, s)
	stateBatches(t, w, s)
	stateRace(t, w, s)
	stateByName(t, w, s)
	for _, bad := range [][]catalog.StateChange{
		{{}},
		{{Key: strings.Repeat("k", catalog.MaxStateKey+1)}},
		{{Key: "k", Value: make([]byte, catalog.MaxStateValue+1)}},
		{{Key: "k", Expect: -2}},
		{{Key: "k"}, {Key: "k"}},
	} {
		_, err := s.UpdateState(w.Ctx, bad...)
		w.Is(err, catalog.ErrInvalid, "")
	}
}

func stateVersions(t *testing.T, w *World, s catalog.StateStore) {
	first, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: "b", Value: []byte("one")})
	w.OK(err)
	_, err = s.UpdateState(w.Ctx, catalog.StateChange{Key: "a"}, catalog.StateChange{Key: "b"})
	w.Is(err, catalog.ErrConflict, "")
	_, err = s.GetState(w.Ctx, "a")
	w.Is(err, catalog.ErrNotFound, "")

	w.Clock.Advance(time.Minute)
	second, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: "b", Value: []byte("two\x00"), Expect: first[0].Version})
	w.OK(err)
	got, err := s.GetState(w.Ctx, "b")
	w.OK(err)
	Equal(t, "value", string(got.Value), "two\x00")
	Equal(t, "version", got.Version, second[0].Version)
	Equal(t, "updated", got.Updated.UnixNano(), w.Clock.Now().UnixNano())

	_, err = s.UpdateState(w.Ctx, catalog.StateChange{Key: "b", Delete: true, Expect: first[0].Version})
	w.Is(err, catalog.ErrConflict, "")
	for range 2 {
		_, err = s.UpdateState(w.Ctx, catalog.StateChange{Key: "b", Delete: true, Expect: catalog.AnyVersion})
		w.OK(err)
	}
	third, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: "b"})
	w.OK(err)
	Equal(t, "the version rises across a delete", third[0].Version > got.Version, true)
}

func stateListing(t *testing.T, w *World, s catalog.StateStore) {
	want := []string{"p/", "p/\x00", "p/Z", "p/a", "p/é", "p/" + strings.Repeat("\xff", catalog.MaxStateKey-2)}
	for _, key := range append([]string{"p", "p0"}, want...) {
		_, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: key})
		w.OK(err)
	}
	var got []string
	after := ""
	for _, more := range []bool{true, true, false} {
		page, err := s.ListState(w.Ctx, "p/", after, 2)
		w.OK(err)
		Equal(t, "more", page.More, more)
		Equal(t, "now", page.Now.UnixNano(), w.Clock.Now().UnixNano())
		for _, r := range page.Records {
			got, after = append(got, r.Key), r.Key
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %q, want %q", got, want)
	}
}

// stateRace races to create a key and then to replace it.
func stateRace(t *testing.T, w *World, s catalog.StateStore) {
	var version int64
	for range 2 {
		errs := make([]error, 4)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { _, errs[i] = s.UpdateState(w.Ctx, catalog.StateChange{Key: "race", Expect: version}) })
		}
		wg.Wait()
		errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, catalog.ErrConflict) })
		w.OK(errors.Join(errs...))
		Equal(t, "winners", len(errs), 1)
		r, err := s.GetState(w.Ctx, "race")
		w.OK(err)
		version = r.Version
	}
}

func stateBatches(t *testing.T, w *World, s catalog.StateStore) {
	old, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: "m1"}, catalog.StateChange{Key: "m2"}, catalog.StateChange{Key: "m3"})
	w.OK(err)
	put, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: "m\xff", Value: []byte("new")}, catalog.StateChange{Key: "m0", Delete: true},
		catalog.StateChange{Key: "m1", Value: []byte("changed"), Expect: old[0].Version}, catalog.StateChange{Key: "m2", Delete: true, Expect: catalog.AnyVersion})
	w.OK(err)
	got, err := statetable.GetStates(w.Ctx, s, []string{"m3", "m0", "m1", "m2", "m3", "m\xff"})
	w.OK(err)
	Equal(t, "records", len(got), 3)
	for _, want := range []catalog.StateRecord{put[0], put[2], old[2]} {
		if r := got[want.Key]; r.Version != want.Version || string(r.Value) != string(want.Value) {
			t.Errorf("got %+v, want %+v", r, want)
		}
	}
}

func stateByName(t *testing.T, w *World, s catalog.StateStore) {
	want := []string{"n/o//t", "n/o/1/t", "n/o/1/t#2", "n/o/2/10"}
	others := []string{"n/o/1/T", "n/o/1/tt", "n/o/1/u#10", "n/o/2/010", "n/o/t/u", "n/p/1/t"}
	for _, key := range slices.Concat(others, want) {
		_, err := s.UpdateState(w.Ctx, catalog.StateChange{Key: key})
		w.OK(err)
	}
	found, err := s.NamedStates(w.Ctx, "n/o/", []string{"t", "10", "missing"})
	w.OK(err)
	if !slices.EqualFunc(found, want, func(r catalog.StateRecord, key string) bool { return r.Key == key }) {
		t.Errorf("got %+v, want the keys %q", found, want)
	}
}
