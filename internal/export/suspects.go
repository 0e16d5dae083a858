package export

import (
	"context"
	"path"
	"slices"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// span bounds the rows that a commit has of one chain.
type span struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	First segment.Seq   `json:"first"`
	Last  segment.Seq   `json:"last"`
}

// spans spare an erasure from reading every file that has its stream. Nil means any rows.
type spans []span

func (s *spans) add(row *exportsource.Row) {
	for i := len(*s) - 1; i >= 0; i-- { // a read finishes one chain before the next
		if known := &(*s)[i]; known.Epoch == row.Pos.Epoch && known.Shard == row.Shard {
			known.First, known.Last = min(known.First, row.Pos.Seq), max(known.Last, row.Pos.Seq)
			return
		}
	}
	*s = append(*s, span{Epoch: row.Pos.Epoch, Shard: row.Shard, First: row.Pos.Seq, Last: row.Pos.Seq})
}

func (s spans) mayHold(r *exportsource.Removal) bool {
	return s == nil || slices.ContainsFunc(s, func(rows span) bool {
		purged := segment.Pos{Epoch: rows.Epoch, Seq: rows.First}.Less(r.Before)
		inChain := r.Chain == segment.Chain{Epoch: rows.Epoch, Shard: rows.Shard}
		return purged || inChain && r.Seqs.Overlaps(rows.First, rows.Last)
	})
}

// findSuspects returns the files up to a number that may hold removed rows. It reads no data file.
func (l *ledger) findSuspects(ctx context.Context, removals []exportsource.Removal, through int64) (found []suspect, _ error) {
	const anyStream forgotten.NameHash = 0
	byStream := map[forgotten.NameHash][]*exportsource.Removal{}
	for i := range removals {
		byStream[removals[i].Stream] = append(byStream[removals[i].Stream], &removals[i])
	}
	err := l.eachListing(ctx, through, func(h forgotten.NameHash) bool { return byStream[h] != nil }, func(file listing) {
		if file.unlisted {
			found = append(found, suspect{numberedFile: file.numberedFile, Cause: removals[0].Cause()})
			return
		}
		for _, stream := range slices.Concat(file.streams, []forgotten.NameHash{anyStream}) {
			if i := slices.IndexFunc(byStream[stream], file.spans.mayHold); i >= 0 {
				found = append(found, suspect{numberedFile: file.numberedFile, Cause: byStream[stream][i].Cause()})
				return
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return found, l.findFolders(ctx, found)
}

// findFolders completes the names of the files that have lost their list.
func (l *ledger) findFolders(ctx context.Context, files []suspect) error {
	unnamed := map[string]*suspect{}
	for i := range files {
		if !files[i].hasName() {
			unnamed[path.Base(files[i].Name)] = &files[i]
		}
	}
	if len(unnamed) == 0 {
		return nil
	}
	_, err := l.to.find(ctx, func(name string) bool {
		if file := unnamed[path.Base(name)]; file != nil {
			file.Name = name
		}
		return false
	})
	return err
}

// mergeRemovals leaves one purge for each stream, and one erasure for each stream and chain.
func mergeRemovals(lists ...[]exportsource.Removal) (merged []exportsource.Removal) {
	type key struct {
		stream forgotten.NameHash
		tag    erasure.Tag
		chain  segment.Chain
	}
	index := map[key]int{}
	for _, r := range slices.Concat(lists...) {
		k := key{r.Stream, r.Tag, r.Chain}
		i, known := index[k]
		if !known {
			index[k], merged = len(merged), append(merged, r)
			continue
		}
		merged[i].Seqs = merged[i].Seqs.Union(r.Seqs)
		if merged[i].Before.Less(r.Before) {
			merged[i].Before = r.Before
		}
	}
	return merged
}
