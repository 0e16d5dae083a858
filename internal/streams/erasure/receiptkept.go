package erasure

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	// keptKeys have the positions of a receipt's uncertain rows, so that any later request can erase them.
	keptKeys = statetable.Erasure + "uncertain/"
	// maxKeptBytes holds the rows of some hundred streams, or a few thousand rows of one. If there are
	// more, none are stored, and only a repeat of the search can close the gap.
	maxKeptBytes = 8 << 10
)

// keptPage has one chain's entries, in the format of the mask.
type keptPage struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	Page  []byte        `json:"page"`
}

// keptChange stores the positions, or deletes the record if there are none or too many.
func keptChange(id string, kept []Entry) (catalog.StateChange, error) {
	change := catalog.StateChange{Key: keptKeys + id, Expect: catalog.AnyVersion, Delete: true}
	var pages []keptPage
	index, size := map[segment.Chain]int{}, 0
	for _, e := range kept {
		if e.Seqs.Count() == 0 {
			continue
		}
		encoded := (&Entry{Stream: e.Stream, Seqs: e.Seqs, At: time.Unix(0, 0)}).appendTo(nil)
		size += len(encoded)
		if size > maxKeptBytes {
			return change, nil
		}
		if _, ok := index[e.Chain]; !ok {
			index[e.Chain] = len(pages)
			pages = append(pages, keptPage{e.Chain.Epoch, e.Chain.Shard, []byte{pageVersion}})
		}
		p := &pages[index[e.Chain]]
		p.Page = append(p.Page, encoded...)
	}
	if len(pages) == 0 {
		return change, nil
	}
	value, err := json.Marshal(pages)
	if err != nil {
		return change, fmt.Errorf("encode the uncertain rows of receipt %s: %w", id, err)
	}
	change.Value, change.Delete = value, false
	return change, nil
}

func loadKept(ctx context.Context, state catalog.StateStore, id string) (kept []Entry, _ error) {
	var pages []keptPage
	if _, err := statetable.Load(ctx, state, keptKeys+id, &pages); err != nil {
		return nil, err
	}
	for _, p := range pages {
		entries, ok := decodePage(segment.Chain{Epoch: p.Epoch, Shard: p.Shard}, p.Page)
		if !ok {
			return nil, statetable.Unreadable(keptKeys + id)
		}
		kept = append(kept, entries...)
	}
	return kept, nil
}

// removeErased removes rows from kept, and returns their number.
func removeErased(kept, erased []Entry) (removed uint64) {
	for i := range kept {
		k := &kept[i]
		before := k.Seqs.Count()
		for j := range erased {
			if e := &erased[j]; e.Chain == k.Chain && e.Stream == k.Stream {
				k.Seqs = k.Seqs.Without(e.Seqs)
			}
		}
		removed += before - k.Seqs.Count()
	}
	return removed
}
