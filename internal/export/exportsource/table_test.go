package exportsource

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func sampleTable(count int) (t *table, entries []entry) {
	for i := range count {
		pos := segment.Pos{Epoch: segment.Epoch(i % 3), Seq: segment.Seq(i * 128)}
		entries = append(entries, entry{catalog.Stream{ID: int64(i), Name: fmt.Sprint("logs/", 2*i), Last: pos, LiveFrom: pos.Next(), Deleted: i%2 == 0}, ""})
	}
	slices.SortFunc(entries, byName)
	return merged(slices.Values(entries[:count/2]), entries[count/3:]), entries
}

func TestTableFindsEachStream(t *testing.T) {
	written, entries := sampleTable(1000)
	text, err := json.Marshal(written)
	var read table
	if err != nil || json.Unmarshal(text, &read) != nil || !slices.Equal(slices.Collect(read.all), entries) {
		t.Fatalf("the table changed in JSON: %v", err)
	}
	for _, want := range entries {
		if got, ok := read.get(want.Name); !ok || got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		if _, ok := read.get(want.Name + "1"); ok {
			t.Fatalf("found %s1", want.Name)
		}
	}
	if len(read.data) > 16*len(entries) || testing.AllocsPerRun(1, func() { read.get("logs/998") }) > 0 {
		t.Errorf("1,000 streams take %d bytes, or a lookup allocates", len(read.data))
	}
}

func FuzzTable(f *testing.F) {
	sample, _ := sampleTable(20)
	f.Add(sample.data)
	f.Add([]byte{0, 1, 1, 'a', 0x80})
	f.Fuzz(func(t *testing.T, data []byte) {
		var parsed table
		_ = parsed.UnmarshalText(data) // it must not panic
		if parsed.parse(data) != nil {
			return
		}
		for e := range parsed.all {
			if got, _ := parsed.get(e.Name); got != e {
				t.Errorf("got %+v, want %+v", got, e)
			}
		}
	})
}

func TestCursorOfRelease06Continues(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.publish("a", "b", "a", "b")
		const saved = `{"chains":[{"epoch":1,"shard":0,"next":1,"listed":5,"streams":{"a":{"next":2}}}],` +
			`"known":{"a":{"epoch":1,"seq":3},"b":{"epoch":1,"seq":4}}}`
		s.forget("b")
		j := &job{saved: []byte(saved)}
		s.wantRows(j, 1)
		s.wantLosses(j, "b 1-4 certain")
	})
}
