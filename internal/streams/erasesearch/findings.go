package erasesearch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/strandline/strandline/segment"
)

// maxListed is how many unchecked ranges, and how many missing positions, a search lists.
const maxListed = 1000

// ValueCount counts the rows that one value matches, and those in which it is the name of a field.
type ValueCount struct{ Rows, Names uint64 }

// Unchecked is rows that may match, but are uncertain or could not be read. Rows is an estimate for a damaged range.
type Unchecked struct {
	Stream      string // empty if the rows can be of any stream of a shard
	First, Last segment.Pos
	Rows        uint64
	Reason      string
}

// Findings count what a search has found.
type Findings struct {
	// Rows matched. Superseded rows are older values of a compacted key whose newest value matched.
	Rows, Superseded uint64
	// Streams have any of those rows.
	Streams int
	// Searched counts the rows that were read.
	Searched uint64
	// Unchecked counts the rows that may match, and Sample has the first of them.
	Unchecked uint64
	Sample    []Unchecked
	// Of those, the Uncertain rows were read, and the Unseen ones are outside the log. The rest are damaged.
	Uncertain, Unseen uint64
	// Opaque counts the uncertain rows that could not be decoded.
	Opaque uint64
	// Values has the counts of each value.
	Values []ValueCount
	// Missing counts the given positions that name no readable row, and MissingSample has the first of them.
	Missing       uint64
	MissingSample []string
	// Unknown counts those of them without a sign that they have ever named one.
	Unknown      uint64
	FirstUnknown string
}

// Unreadable counts the unchecked rows that are damaged or lost.
func (f *Findings) Unreadable() uint64 { return f.Unchecked - f.Uncertain - f.Unseen }

// AddUnseen counts rows that may match, but are outside the log. Other rows do not displace them from the sample.
func (f *Findings) AddUnseen(unseen []Unchecked) {
	for _, u := range unseen {
		f.Unchecked += u.Rows
		f.Unseen += u.Rows
	}
	f.Sample = slices.Concat(unseen, f.Sample)
	f.Sample = f.Sample[:min(len(f.Sample), maxListed)]
}

// AddUnchecked counts rows that may match.
func (f *Findings) AddUnchecked(u Unchecked) {
	f.Unchecked += u.Rows
	if len(f.Sample) < maxListed {
		f.Sample = append(f.Sample, u)
	}
}

func (f *Findings) addMissing(position string, known bool) {
	if !known {
		f.Unknown++
		f.FirstUnknown = cmp.Or(f.FirstUnknown, position)
	}
	f.Missing++
	if len(f.MissingSample) < maxListed {
		f.MissingSample = append(f.MissingSample, position)
	}
}

// addReads adds the counts of another goroutine.
func (f *Findings) addReads(other *Findings) {
	f.Searched += other.Searched
	f.Unchecked += other.Unchecked
	f.Uncertain += other.Uncertain
	f.Opaque += other.Opaque
	f.Sample = append(f.Sample, other.Sample...)
	slices.SortStableFunc(f.Sample, func(a, b Unchecked) int { return cmp.Or(strings.Compare(a.Stream, b.Stream), a.First.Compare(b.First)) })
	f.Sample = f.Sample[:min(len(f.Sample), maxListed)]
}
