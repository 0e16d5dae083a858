package logcopy

import (
	"cmp"
	"maps"
	"slices"
)

// DifferenceKind is part of the command's JSON output.
type DifferenceKind string

// The kinds of differences.
const (
	Missing DifferenceKind = "missing" // only the source has the records
	Extra   DifferenceKind = "extra"   // only the target has them
	Changed DifferenceKind = "changed" // the clusters have different records at the same offsets
)

// Difference counts the records of one kind between two offsets, both included.
type Difference struct {
	Kind    DifferenceKind `json:"kind"`
	First   int64          `json:"first_offset"`
	Last    int64          `json:"last_offset"`
	Records int64          `json:"records"`
}

// maxDifferences limits a partition's ranges. All further ones of a kind are joined.
const maxDifferences = 100

// differenceKey is the same for the records of one kind between two equal records.
type differenceKey struct {
	kind  DifferenceKind
	after int64
}

// differences joins records into ranges, in whatever order they are added.
type differences map[differenceKey]Difference

func (all differences) add(key differenceKey, offset int64) {
	if _, known := all[key]; !known && len(all) >= maxDifferences {
		key.after = noOffset
	}
	d, known := all[key]
	if !known {
		d = Difference{Kind: key.kind, First: offset}
	}
	d.First, d.Last = min(d.First, offset), max(d.Last, offset)
	d.Records++
	all[key] = d
}

func (all differences) sorted() []Difference {
	return slices.SortedFunc(maps.Values(all), func(a, b Difference) int { return cmp.Compare(a.First, b.First) })
}
