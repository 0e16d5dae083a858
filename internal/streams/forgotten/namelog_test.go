package forgotten_test

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func TestFullGroupTellsReadersWhatTheyMissed(t *testing.T) {
	const groupEntries = 64
	cat, end := memory.New(memory.Options{}), segment.Pos{Epoch: 1, Seq: 9}
	purge := func(streams []catalog.Stream) forgotten.Purges {
		if err := forgotten.RecordPurges(t.Context(), cat, streams); err != nil {
			t.Fatal(err)
		}
		p, err := forgotten.LoadPurges(t.Context(), cat)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	var streams []catalog.Stream
	for i := 0; len(streams) <= groupEntries; i++ {
		if name := fmt.Sprint(i); forgotten.HashOf(name)>>56 == 0 {
			streams = append(streams, catalog.Stream{Name: name, LiveFrom: end})
		}
	}
	oldest, newest := streams[0].Name, streams[groupEntries].Name
	seen := purge(streams[:1]).SeenAfter(nil)
	if p := purge(streams[:1]); p.HasNews(seen) || p.Before(oldest) != end {
		t.Errorf("a repeated purge left %+v", p)
	}
	p := purge(streams[1:])
	if p.Before(oldest) != (segment.Pos{}) || p.Before(newest) != end || !p.Added(newest, seen) {
		t.Errorf("a full group has %+v", p)
	}
	if !p.MayHaveMissed(oldest, nil) || p.MayHaveMissed(oldest, seen) {
		t.Error("only a reader that never saw the dropped entry has missed it")
	}
}

func TestHashNeverChanges(t *testing.T) {
	if got := forgotten.HashOf("abc"); got != 0xba7816bf8f01cfea {
		t.Errorf("got %x", got)
	}
}
