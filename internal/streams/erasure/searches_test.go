package erasure

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// storeSearches returns the number of changes.
func storeSearches(t *testing.T, cat catalog.Catalog, records ...SearchRecord) int {
	t.Helper()
	changes, err := PrepareSearches(t.Context(), cat, records[0].At, records)
	if err != nil {
		t.Fatal(err)
	}
	if len(changes) == 0 {
		return 0
	}
	if _, err := cat.UpdateState(t.Context(), changes...); err != nil {
		t.Fatal(err)
	}
	return len(changes)
}

func loadSearches(t *testing.T, cat catalog.Catalog) *Searches {
	t.Helper()
	s, err := LoadSearches(t.Context(), cat)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSearchRecordKnowsWhatWasDeleted(t *testing.T) {
	cat := memory.New(memory.Options{})
	storeSearches(t, cat, SearchRecord{
		Selection: OfPrefix("p/"), At: time.Unix(1, 0), Epoch: 2,
		Chains:  []SearchedChain{{Epoch: 1, Next: 50, Expired: 3}, {Epoch: 2, Next: 90}},
		Streams: map[Tag]segment.Pos{TagOf("p/whole"): {Epoch: 1, Seq: 2}, TagOf("p/trimmed"): {Epoch: 2, Seq: 7}},
	})
	s := loadSearches(t, cat)
	for stream, want := range map[string][3]segment.Seq{"p/whole": {4, 1, 1}, "p/trimmed": {AllSeqs, 7, 1}, "p/deleted": {AllSeqs, 90, 1}} {
		for i := range want {
			if got := s.Of(stream)[0].DeletedBefore(stream, segment.Chain{Epoch: segment.Epoch(i + 1)}); got != want[i] {
				t.Errorf("%s in epoch %d: %d, want %d", stream, i+1, got, want[i])
			}
		}
	}
	if found := s.Of("p"); len(found) > 0 {
		t.Errorf("a stream outside the prefix has the searches %+v", found)
	}
}

func TestRepeatedSearchRewritesOnlyWhatChanged(t *testing.T) {
	cat := memory.New(memory.Options{})
	r := SearchRecord{Selection: OfPrefix(""), At: time.Unix(2, 0), Streams: map[Tag]segment.Pos{}}
	for i := range 1000 {
		r.Streams[TagOf(fmt.Sprint(i))] = segment.Pos{Epoch: 1, Seq: 1}
	}
	storeSearches(t, cat, r)
	delete(r.Streams, TagOf("7"))
	if changes := storeSearches(t, cat, r); changes != 3 {
		t.Errorf("%d changes, want the head, the record and one page", changes)
	}
	overtaken := SearchRecord{Selection: r.Selection, At: time.Unix(1, 0)}
	storeSearches(t, cat, overtaken)
	if got := loadSearches(t, cat).Of("s")[0]; !maps.Equal(got.Streams, r.Streams) {
		t.Errorf("the record has %d streams", len(got.Streams))
	}
}

func TestOldestSearchesAreDropped(t *testing.T) {
	cat := memory.New(memory.Options{})
	var batch []SearchRecord
	for i := range keptSearches + 1000 {
		batch = append(batch, SearchRecord{Selection: OfStream(fmt.Sprint(i)), At: time.Unix(int64(i+1), 0)})
		if len(batch) == 1000 {
			storeSearches(t, cat, batch...)
			batch = nil
		}
	}
	s := loadSearches(t, cat)
	if len(s.records) != keptSearches || len(s.Of("999")) > 0 || s.UnknownUntil("999").Unix() != 1000 {
		t.Errorf("%d records, and unknown searches until %v", len(s.records), s.UnknownUntil("999"))
	}
}

func TestErasureWithoutARecordIsUnknown(t *testing.T) {
	requested := time.Unix(5, 0)
	state := map[string][]byte{}
	for id, selection := range map[string]uint64{"a": OfPrefix("p/"), "b": SelectionOf("topic", "orders")} {
		receipt, err := json.Marshal(Receipt{Kind: KindErase, Selection: selection, Requested: requested})
		if err != nil {
			t.Fatal(err)
		}
		state[receiptKeys+id] = receipt
	}
	s, err := SearchesOf(state)
	if err != nil {
		t.Fatal(err)
	}
	for stream, want := range map[string]bool{"p/s": true, "topics/orders/0": true, "other": false} {
		if got := s.UnknownUntil(stream); got.Equal(requested) != want {
			t.Errorf("%s: %v", stream, got)
		}
	}
}

func FuzzSearchPage(f *testing.F) {
	f.Add(appendSearched([]byte{searchPageVersion}, TagOf("s"), segment.Pos{Epoch: 1, Seq: 300}))
	f.Fuzz(func(t *testing.T, page []byte) {
		r, again := SearchRecord{Streams: map[Tag]segment.Pos{}}, map[Tag]segment.Pos{}
		if !decodeSearchPage(page, r.Streams) {
			return
		}
		for _, page := range r.encodePages() {
			if !decodeSearchPage(page, again) {
				t.Fatalf("cannot decode %x", page)
			}
		}
		if !maps.Equal(r.Streams, again) {
			t.Errorf("%v became %v", r.Streams, again)
		}
	})
}
