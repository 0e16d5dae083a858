package logcopy

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// copyWithout copies a topic of one partition, but records holes for some batches, as release 0.5.0 could.
func (f *fixture) copyWithout(spec Topic, skipped func(offset int64) bool) {
	var all []*storedBatch
	f.edit(spec, func(l *fakeLog) {
		all = slices.Clone(l.batches)
		l.batches = slices.DeleteFunc(l.batches, func(b *storedBatch) bool { return skipped(b.from) })
	})
	f.catchUp(f.start(spec), spec).Close()
	f.edit(spec, func(l *fakeLog) { l.batches = all })
}

func TestAFalseHoleOfAnotherRunStopsTheTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	f.edit(spec, fill)
	f.copyWithout(spec, func(offset int64) bool { return offset == 10 })
	spec.Checkpoint = importwire.Checkpoint{TopicID: [16]byte{1}, Offsets: []int64{100}} // of an earlier topic
	_, err := f.start(spec).Finish(t.Context(), spec.Name, f.ends(spec))
	if !errors.Is(err, ErrMismatch) || !strings.Contains(err.Error(), "offset 10:") {
		t.Errorf("Finish returned %v", err)
	}
	f.edit(spec, func(l *fakeLog) { f.source.onFetch = func(*kmsg.FetchResponse) { l.put("busy", "1") } })
	f.wantStop(f.start(spec), spec, ErrMismatch, "offset 10:")
}

func TestOwnHolesAreCheckedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	f.edit(spec, func(l *fakeLog) {
		fill(l)
		f.source.onFetch = func(r *kmsg.FetchResponse) {
			*partsOf(r)[0], f.source.onFetch = l.read(5, turnBytes, true), nil
		}
	})
	f.wantStop(f.start(spec), spec, ErrMismatch, "offset 0:")
}

func TestFinishDoesNotReadCheckedHolesAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, false)
	f.edit(spec, func(l *fakeLog) {
		for range 100 {
			l.putAs(1, 0, "a", "1")
			l.commit(1)
		}
	})
	first := f.catchUp(f.start(spec), spec)
	first.Close()
	spec.Checkpoint = first.Progress()[0].Checkpoint
	f.source.locked(func() { f.source.lowest = noOffset })
	c := f.start(spec)
	f.finish(c, spec)
	want := Coverage{Compared: seamOffsets, CheckedEarlier: 200 - seamOffsets}
	f.source.locked(func() {
		if got := c.Progress()[0].Coverage; got != want || f.source.lowest != want.CheckedEarlier {
			t.Errorf("Finish covered %+v, and read from offset %d", got, f.source.lowest)
		}
	})
}

func TestVerifyListsEveryDifference(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	f := newFixture(t)
	f.tuning.keys = 2
	c := f.start(f.createTopic("other", 1, false))
	for _, test := range []struct {
		name      string
		compacted bool
		skipped   []int64
		later     func(*fakeLog) // in the source
		appended  string         // a key in the target
		want      []Difference
	}{
		{name: "appended", appended: "new"},
		{name: "cleaned", compacted: true, later: func(l *fakeLog) { l.clean(true) }},
		{name: "ranges", skipped: []int64{0, 1, 50}, want: []Difference{{Missing, 0, 1, 2}, {Missing, 50, 50, 1}}},
		{name: "keys", compacted: true, skipped: []int64{0, 1, 2, 3, 50}, want: []Difference{{Missing, 0, 3, 4}, {Missing, 50, 50, 1}}},
		{name: "expired", skipped: []int64{1, 50}, later: func(l *fakeLog) { l.start = 20 }, want: []Difference{{Missing, 50, 50, 1}}},
		{name: "replaced", compacted: true, skipped: []int64{50}, appended: "key50"},
		{name: "deleted-key", compacted: true, skipped: []int64{7, 100}},
		{name: "tombstone", compacted: true, skipped: []int64{100}, want: []Difference{{Missing, 100, 100, 1}}},
		{name: "old-tombstone", compacted: true, skipped: []int64{100}, later: func(l *fakeLog) { l.clean(true) }, want: []Difference{{Extra, 7, 7, 1}}},
		{name: "diverged", later: fill, appended: "new", want: []Difference{{Changed, 102, 102, 1}, {Missing, 103, 201, 99}}},
	} {
		spec := f.createTopic(test.name, 1, test.compacted)
		f.edit(spec, func(l *fakeLog) {
			fill(l)
			l.put("key7", "")
			l.put("last", "1")
		})
		f.copyWithout(spec, func(offset int64) bool { return slices.Contains(test.skipped, offset) })
		f.openForWriting(spec)
		spec.State.Phase = importwire.Finished
		if test.later != nil {
			f.edit(spec, test.later)
		}
		if test.appended != "" {
			f.check(f.target.Client.ProduceSync(t.Context(), &kgo.Record{Topic: spec.Name, Key: []byte(test.appended), Value: []byte("1")}).FirstErr())
		}
		got, err := c.Verify(t.Context(), spec, 0)
		if err != nil || got.Equal == 0 || !slices.Equal(got.Differences, test.want) {
			t.Errorf("%s: got %+v and %v, want %+v", test.name, got, err, test.want)
		}
	}
}

func TestVerifyFailsIfTheSourceIsSilent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	f.edit(spec, fill)
	c := f.catchUp(f.start(spec), spec)
	f.source.locked(func() { f.source.onFetch = func(r *kmsg.FetchResponse) { withhold(partsOf(r)) } })
	if got, err := c.Verify(t.Context(), spec, 0); !errors.Is(err, ErrNoEvidence) {
		t.Errorf("got %+v and %v", got, err)
	}
}

func TestASkippedTombstoneIsFoundIfItsValuePrecedesTheCheckpoint(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	f.edit(spec, fill)
	first := f.catchUp(f.start(spec), spec)
	first.Close()
	spec.Checkpoint = first.Progress()[0].Checkpoint
	f.edit(spec, func(l *fakeLog) {
		l.put("key7", "")
		fill(l)
	})
	f.copyWithout(spec, func(offset int64) bool { return offset == 100 })
	spec.DeleteRetention = 0
	_, err := f.start(spec).Finish(t.Context(), spec.Name, f.ends(spec))
	if !errors.Is(err, ErrMismatch) || !strings.Contains(err.Error(), "offset 100:") {
		t.Errorf("Finish returned %v", err)
	}
}

func TestACheckpointDoesNotCoverOffsetsThatAreCopiedAgain(t *testing.T) {
	const saved, afterLoss, hole, refilled = 100, 40, 50, 120
	s := session{source: &leader{}, target: &leader{}, next: afterLoss}
	var st status
	s.resumeChecks(&st, saved)
	st.markUnchecked(hole)
	st.Known, st.Copied, s.next = true, refilled, refilled
	s.resumeChecks(&st, saved)
	if got := st.checked(); got != hole {
		t.Errorf("the holes before offset %d count as checked, want %d", got, hole)
	}
}
