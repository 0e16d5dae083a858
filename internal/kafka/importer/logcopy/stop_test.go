package logcopy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestAChangedSourceStopsOnlyItsTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	healthy := f.createTopic("healthy", 1, false)
	c := f.start(healthy)
	for _, test := range []struct {
		name, text string
		kind       error
		change     func(*fakeLog)
	}{
		{"truncated", "ends at offset 90", ErrSourceChanged, func(l *fakeLog) { l.truncate(90) }},
		{"regrown", "offset 99", ErrSourceChanged, func(l *fakeLog) { l.truncate(99); fill(l) }},
		{"aborted", "offset 99", ErrSourceChanged, func(l *fakeLog) { l.truncate(99); l.abort(1) }},
		{"compacted", "offset 99", ErrSourceChanged, func(l *fakeLog) { l.truncate(99); l.put("a", "1", "a", "2"); l.clean(false) }},
		{"expired", "offset 100 expired", ErrSourceChanged, func(l *fakeLog) { fill(l); l.start = 101 }},
		{"recreated", "another ID", ErrSourceChanged, func(*fakeLog) { f.source.topics["recreated"].id[15]++ }},
		{"deleted", "does not exist", ErrSourceChanged, func(*fakeLog) { delete(f.source.topics, "deleted") }},
		{"corrupt", "offset 100", errChecksum, func(l *fakeLog) { fill(l); l.batches[100].data[70]++ }},
	} {
		spec := f.createTopic(test.name, 1, test.name == "compacted")
		f.edit(spec, fill)
		c.Add(spec)
		f.catchUp(c, spec)
		f.edit(spec, test.change)
		f.wantStop(c, spec, test.kind, test.text)
		f.wantStop(f.start(spec), spec, test.kind, test.text)
		if f.targetOffset(spec, 0, earliest) != 0 || f.targetOffset(spec, 0, latest) != 100 {
			t.Errorf("%s: the target has changed", test.name)
		}
	}
	f.edit(healthy, fill)
	f.finish(c, healthy)
	f.wantCopy(healthy)
}

func TestTheSeamIncludesTheRecordBeforeALongHole(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, false)
	f.edit(spec, func(l *fakeLog) {
		l.put("a", "1")
		l.putAs(1, 0, slices.Repeat([]string{"b", "2"}, 500)...)
		l.abort(1)
	})
	f.catchUp(f.start(spec), spec).Close()
	f.edit(spec, func(l *fakeLog) { l.batches[0].rows[0].value = "2"; l.batches[0].encode() })
	f.wantStop(f.start(spec), spec, ErrSourceChanged, "offset 0")
}

func TestAChangedTargetStopsItsTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	deleted, finished := f.createTopic("deleted", 1, false), f.createTopic("finished", 1, false)
	c := f.catchUp(f.start(deleted), deleted)
	c.Add(finished)
	f.finish(c, finished)
	must(f.target.Admin.DeleteTopic(t.Context(), deleted.Name))
	f.wantStop(c, deleted, ErrTargetDeleted, "partition 0")
	f.openForWriting(finished)
	f.check(f.target.Client.ProduceSync(t.Context(), &kgo.Record{Topic: finished.Name}).FirstErr())
	f.wantStop(c, finished, ErrNotCopying, "partition 0")
}

func TestAGapInTheTargetStopsOnlyItsTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	healthy := f.createTopic("healthy", 1, false)
	c := f.start(healthy)
	for _, end := range []int64{50, 500} { // before and after the source's end
		spec := f.createTopic(fmt.Sprint("gap", end), 1, false)
		f.edit(spec, fill)
		stream := f.targetBroker.PrefixCache().Get().Stream(spec.Name, 0)
		must(f.targetBroker.State().UpdateState(t.Context(), topic.End{Next: end, Skipped: topic.Gap{From: 1, To: end}}.Put(stream, 0)))
		c.Add(spec)
		f.wantStop(c, spec, ErrNotCopying, "--abandon")
	}
	f.edit(healthy, fill)
	f.finish(c, healthy)
	f.wantCopy(healthy)
}

func TestAMissedTombstoneStopsEveryRun(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	f := newFixture(t)
	f.tuning.keys = 8
	f.source.locked(func() { f.source.maxBytes = 2 << 10 })
	for _, name := range []string{"kept", "running", "restarted", "old-broker"} {
		spec := f.createTopic(name, 1, true)
		switch name {
		case "running":
			spec.DeleteRetention = 0
		case "old-broker":
			f.source.locked(func() { f.source.versions = kafka2 })
		default:
			spec.State.Started = time.Now().Add(-spec.DeleteRetention)
		}
		f.edit(spec, fill)
		c := f.catchUp(f.start(spec), spec)
		if name != "running" {
			c.Close()
		}
		f.edit(spec, func(l *fakeLog) {
			l.put("key7", "")
			fill(l)
			for i := range 40 {
				l.put(fmt.Sprint("key", 10+i%30), "replaced")
			}
			l.clean(name != "kept")
		})
		switch name {
		case "kept":
			f.finish(f.start(spec), spec)
			f.wantCopy(spec)
			continue
		case "running":
			f.wantStop(c, spec, ErrSourceChanged, "offset 7:")
		}
		for range 2 {
			f.wantStop(f.start(spec), spec, ErrSourceChanged, "offset 7:")
		}
	}
}

func TestVerificationFindsADifferenceBeforeTheSeam(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i, test := range []struct {
		compacted, explained bool
		copied, original     []row // at offset 5
	}{
		{copied: []row{{5, "a", "1"}}, original: []row{{5, "a", "2"}}},
		{copied: []row{{5, "key9", "1"}}},
		{original: []row{{5, "key9", "1"}}},
		{compacted: true, copied: []row{{5, "a", "1"}}},
		{compacted: true, original: []row{{5, "a", "1"}}},
		{compacted: true, original: []row{{5, "key1", ""}}},
		{compacted: true, original: []row{{5, noKey, "1"}}},
		{compacted: true, explained: true, copied: []row{{5, noKey, "1"}}},
		{compacted: true, explained: true, copied: []row{{5, noKey, "1"}}, original: []row{{5, noKey, "1"}}},
		{compacted: true, explained: true, copied: []row{{5, "key9", "1"}}},
		{compacted: true, explained: true, original: []row{{5, "key9", "1"}}},
		{compacted: true, explained: true, copied: []row{{5, "a", ""}}},
	} {
		spec := f.createTopic(fmt.Sprint(i), 1, test.compacted)
		f.edit(spec, func(l *fakeLog) { fill(l); l.batches[5].rows = test.copied; l.batches[5].encode() })
		c := f.catchUp(f.start(spec), spec)
		f.edit(spec, func(l *fakeLog) { l.batches[5].rows = test.original; l.batches[5].encode() })
		_, err := c.Finish(t.Context(), spec.Name, f.ends(spec))
		if c.Close(); test.explained {
			f.check(err)
		} else if !errors.Is(err, ErrMismatch) || !strings.Contains(err.Error(), "offset 5:") {
			t.Errorf("%+v: Finish returned %v", test, err)
		}
	}
}
