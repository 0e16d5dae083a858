package journal

import (
	"slices"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Links collects what the entries of a journal show about each other, and decides whether an
// acknowledged change may be lost. A rebuild and FindGaps share it. The zero value has no entries.
type Links struct {
	// base is the newest complete checkpoint or export. It replaces every entry up to itself.
	base     witness.Entry
	complete map[witness.Entry]bool // by entry that was listed
	named    []witness.Entry
	damaged  []witness.Entry
}

func entryOf(k segment.Key) witness.Entry { return witness.Entry{Generation: k.Revision, Number: k.N} }

// Add notes a listed entry, by the key and the Parts of its last listed record. Entries come in order.
func (l *Links) Add(last segment.Key, parts int, complete bool) {
	id := entryOf(last)
	if complete && (last.ID == CheckpointPart || IsExport(last)) {
		l.base = id
	}
	if finished := parts > 0; finished && !complete {
		l.damaged = append(l.damaged, id)
	}
	if IsExport(last) {
		return
	}
	if l.complete == nil {
		l.complete = map[witness.Entry]bool{}
	}
	l.complete[id] = complete
}

// Complete returns what Add was told about a record's entry.
func (l *Links) Complete(k segment.Key) (complete, added bool) {
	complete, added = l.complete[entryOf(k)]
	return complete, added
}

// Name notes that entries of a generation were stored.
func (l *Links) Name(generation uint32, numbers ...uint64) {
	for _, n := range numbers {
		l.named = append(l.named, witness.Entry{Generation: generation, Number: n})
	}
}

// Corrupt notes a record that cannot be decoded.
func (l *Links) Corrupt(k segment.Key) { l.damaged = append(l.damaged, entryOf(k)) }

// Gaps returns the entries that no checkpoint replaces and that cannot be read: those without any listed
// record, and the others.
func (l *Links) Gaps() (absent, incomplete []witness.Entry) {
	for _, id := range slices.Concat(l.damaged, l.named) {
		complete, listed := l.complete[id]
		switch {
		case complete, !id.After(l.base), slices.Contains(absent, id), slices.Contains(incomplete, id):
		case listed || slices.Contains(l.damaged, id):
			incomplete = append(incomplete, id)
		default:
			absent = append(absent, id)
		}
	}
	return absent, incomplete
}
