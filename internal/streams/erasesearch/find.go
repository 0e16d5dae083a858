package erasesearch

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// batchSize is how many streams or topics are read in one catalog operation.
const batchSize = 1000

// Searcher finds rows and erases them. It keeps nothing between calls, and is safe for concurrent use.
type Searcher struct {
	cat      catalog.Catalog
	classes  objstore.Classes
	erasures *erasure.Cache
}

// New returns a Searcher that omits the rows that erasures hides.
func New(cat catalog.Catalog, classes objstore.Classes, erasures *erasure.Cache) *Searcher {
	return &Searcher{cat: cat, classes: classes, erasures: erasures}
}

// Match tests a stored row, which may be of a topic's partition.
type Match func(row *segment.Row, partition bool) Verdict

// Verdict says whether a row matches, does not match, or is uncertain. Its slices are valid until the next row.
type Verdict struct {
	Matches bool
	// Doubt is why a row is uncertain. It must quote nothing of the row.
	Doubt string
	// Opaque means that an uncertain row is binary and was not decoded, so it may have any field.
	Opaque bool
	// Values are the numbers of the values that match, and Names of those that are the name of a field in the row.
	Values, Names []int
}

func (v *Verdict) isEmpty() bool {
	return !v.Matches && v.Doubt == "" && len(v.Values) == 0 && len(v.Names) == 0
}

// Search selects the published rows to erase.
type Search struct {
	// Stream selects one stream. Otherwise the streams with any of Prefixes are selected.
	Stream   string
	Prefixes []string
	// OnlyPartitions omits the streams that are not partitions of a topic.
	OnlyPartitions bool

	// NewMatch is called once per goroutine. It is nil if only positions are given.
	NewMatch func() Match
	// Values is how many values the verdicts number.
	Values int
	// ByKeyOnly means that all records of a key match alike.
	ByKeyOnly bool
	// NeedsPartition refuses a selection without a partition.
	NeedsPartition bool
	// Positions are rows of Stream, and Offsets records of the selected partitions, by stream.
	Positions []segment.Pos
	Offsets   map[string][]int64
}

// Found is the result of a search. It has only positions, never what was searched for.
type Found struct {
	Findings
	// Selected counts the streams that were searched.
	Selected int

	selection *selectedStreams
	entries   []erasure.Entry
	uncertain []erasure.Entry
	damagedTo map[segment.Chain]segment.Seq
	finished  finishedSearch // set by Commit
}

// Find searches the published rows once, including those of open and aborted Kafka transactions. It
// changes nothing. Damaged rows are counted as unchecked; any other failure is an error.
func (x *Searcher) Find(ctx context.Context, q Search) (*Found, error) {
	sel, err := x.selectStreams(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.NeedsPartition && len(sel.streams) > 0 && !slices.ContainsFunc(sel.streams, (*searchedStream).isPartition) {
		return nil, fmt.Errorf("%w: only the records of a Kafka topic have keys, and no selected stream is a partition; select a topic", streamops.ErrInvalid)
	}
	s, err := x.newRowSearch(sel)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{s.findMatches, s.findSuperseded, s.findCleaned} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("nothing was erased, because the search failed: %w", err)
		}
	}
	f := s.found()
	if err := x.reportMissing(ctx, sel, &f.Findings); err != nil {
		return nil, fmt.Errorf("nothing was erased: %w", err)
	}
	return f, nil
}

func (s *rowSearch) found() *Found {
	f := &Found{Selected: len(s.streams), selection: s.selectedStreams, damagedTo: map[segment.Chain]segment.Seq{}}
	for _, l := range s.lanes {
		f.addReads(&l.findings)
		for c, seq := range l.damagedTo {
			f.damagedTo[c] = max(f.damagedTo[c], seq)
		}
	}
	f.Values = s.values
	for _, st := range s.streams {
		matched := st.matched.count()
		all := st.matched.with(&st.superseded)
		f.Rows += matched
		f.Superseded += all.count() - matched
		if len(all.epochs) > 0 {
			f.Streams++
		}
		for _, e := range all.epochs {
			st.lastFound = segment.Later(st.lastFound, segment.Pos{Epoch: e.epoch, Seq: e.seqs.Last()})
			f.entries = append(f.entries, erasure.Entry{Chain: s.chainOf(st.Name, e.epoch), Stream: erasure.TagOf(st.Name), Seqs: e.seqs, Restored: st.restored})
		}
		st.uncertain.close()
		for _, e := range st.uncertain.epochs {
			f.uncertain = append(f.uncertain, erasure.Entry{Chain: s.chainOf(st.Name, e.epoch), Stream: erasure.TagOf(st.Name), Seqs: e.seqs})
		}
	}
	return f
}
