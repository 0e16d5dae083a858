package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	// MaxCommitBytes bounds the pages and targets of one erasure, which are one transaction and one journal entry.
	MaxCommitBytes = 16 << 20
	// Above keptBytes of pages, old ones are dropped. Above maxBytes, erasures are refused. Every
	// reading process may hold all pages.
	keptBytes = 32 << 20
	maxBytes  = 64 << 20
	// keptFor outlasts the caches and reads that may still have a rewritten row.
	keptFor = 24 * time.Hour
	// maxEntryBytes leaves room in a page for an entry's header and last runs.
	maxEntryBytes = maxPageBytes - 128
)

var (
	// ErrTooMany means that an erasure exceeds the bound of one commit, or that of all pages.
	ErrTooMany = fmt.Errorf("%w: too many rows to erase", catalog.ErrInvalid)
	// ErrFull is the ErrTooMany for the bound of all pages.
	ErrFull = fmt.Errorf("%w: the positions of erased rows would exceed %d MiB; old ones are dropped a day after their erasure, once its receipt is complete", ErrTooMany, maxBytes>>20)
)

// Prepared is a commit. Its changes are conditional: after catalog.ErrConflict, prepare it again.
type Prepared struct {
	Changes []catalog.StateChange // empty if every row was already erased
	Serial  uint64                // the head's, after the commit
	Rows    uint64                // that were not erased before
	Bytes   int64                 // that it adds to the pages
}

// Prepare returns the commit that adds rows to the mask. The entries may overlap and have any order.
func Prepare(ctx context.Context, state catalog.StateStore, entries []Entry) (Prepared, error) {
	var head Head
	version, err := statetable.Load(ctx, state, HeadKey, &head)
	if err != nil {
		return Prepared{}, err
	}
	byChain := map[segment.Chain][]Entry{}
	for _, e := range entries {
		byChain[e.Chain] = append(byChain[e.Chain], e)
	}
	p := Prepared{Serial: head.Serial + 1}
	for _, c := range slices.SortedFunc(maps.Keys(byChain), segment.CompareChains) {
		if err := p.addChain(ctx, state, c, byChain[c]); err != nil {
			return Prepared{}, err
		}
	}
	if p.Rows == 0 {
		return Prepared{Serial: head.Serial}, nil
	}
	if p.Bytes > MaxCommitBytes {
		return Prepared{}, fmt.Errorf("%w: the positions of %d rows exceed %d MiB; narrow the selection, and erase it in parts", ErrTooMany, p.Rows, MaxCommitBytes>>20)
	}
	head.Serial, head.Bytes = p.Serial, head.Bytes+p.Bytes
	if head.Bytes > maxBytes {
		return Prepared{}, ErrFull
	}
	p.Changes, err = head.appendChange(p.Changes, version)
	return p, err
}

func (h Head) appendChange(changes []catalog.StateChange, version int64) ([]catalog.StateChange, error) {
	value, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	return append(changes, catalog.StateChange{Key: HeadKey, Value: value, Expect: version}), nil
}

// addChain adds the pages for those rows of a chain that are not erased yet.
func (p *Prepared) addChain(ctx context.Context, state catalog.StateStore, c segment.Chain, entries []Entry) error {
	stored, err := listPages(ctx, state, c)
	if err != nil {
		return err
	}
	earlier, err := decodePages(c, stored.Records)
	if err != nil {
		return err
	}
	var pages []catalog.StateChange
	add := func(encoded []byte) {
		if len(pages) == 0 && len(stored.Records) > 0 {
			last := stored.Records[len(stored.Records)-1]
			if len(last.Value)+len(encoded) <= maxPageBytes {
				pages = append(pages, catalog.StateChange{Key: last.Key, Value: slices.Clone(last.Value), Expect: last.Version})
			}
		}
		if len(pages) == 0 || len(pages[len(pages)-1].Value)+len(encoded) > maxPageBytes {
			pages = append(pages, catalog.StateChange{Key: pageKey(c, p.Serial, len(pages)), Value: []byte{pageVersion}})
			p.Bytes++
		}
		page := &pages[len(pages)-1]
		page.Value = append(page.Value, encoded...)
		p.Bytes += int64(len(encoded))
	}
	for _, e := range newRows(entries, MaskOf(earlier)) {
		e.Serial, e.At = p.Serial, stored.Now
		p.Rows += e.Seqs.Count()
		for _, part := range e.Seqs.split(maxEntryBytes) {
			e.Seqs = part
			add(e.appendTo(nil))
		}
	}
	p.Changes = append(p.Changes, pages...)
	return nil
}

// newRows returns entries in the order of their tags, without the rows that the mask or an earlier entry has.
func newRows(entries []Entry, mask *Mask) []Entry {
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Stream, b.Stream) })
	var fresh []Entry
	var erased Seqs
	for i, e := range entries {
		if i > 0 && e.Stream == entries[i-1].Stream {
			erased = erased.Union(entries[i-1].Seqs)
		} else {
			erased = mask.OfTag(e.Stream)
		}
		e.Seqs = e.Seqs.Without(erased)
		if e.Seqs.Count() > 0 {
			fresh = append(fresh, e)
		}
	}
	return fresh
}

// split cuts a set into parts that exceed a size by at most two runs.
func (s Seqs) split(sizeBytes int) []Seqs {
	if s.Size() <= sizeBytes {
		return []Seqs{s}
	}
	var parts []Seqs
	var b SeqsBuilder
	for first, last := range s.Runs() {
		if b.Size() >= sizeBytes {
			parts = append(parts, b.Seqs())
			b = SeqsBuilder{}
		}
		b.AddRun(first, last)
	}
	return append(parts, b.Seqs())
}

// ExceedsBound reports whether old pages should be dropped.
func (h Head) ExceedsBound() bool { return h.Bytes > keptBytes }

// PrepareDrop returns conditional changes that delete the oldest pages while all exceed 32 MiB. A page
// stays unless each of its entries is a day old and has a serial of at most through.
func PrepareDrop(ctx context.Context, state catalog.StateStore, through uint64) ([]catalog.StateChange, error) {
	var head Head
	version, err := statetable.Load(ctx, state, HeadKey, &head)
	if err != nil {
		return nil, err
	}
	if !head.ExceedsBound() {
		return nil, nil
	}
	pages, err := state.ListState(ctx, PageKeys, "", catalog.Unpaged)
	if err != nil {
		return nil, fmt.Errorf("list the erased rows: %w", err)
	}
	type droppable struct {
		page   catalog.StateRecord
		serial uint64
		at     time.Time
	}
	var old []droppable
	for _, page := range pages.Records {
		newest, err := newestEntry(page.Key, page.Value)
		if err != nil {
			return nil, err
		}
		if newest.Serial <= through && pages.Now.Sub(newest.At) >= keptFor {
			old = append(old, droppable{page, newest.Serial, newest.At})
		}
	}
	if len(old) == 0 {
		return nil, nil
	}
	slices.SortStableFunc(old, func(a, b droppable) int { return cmp.Compare(a.serial, b.serial) })
	var changes []catalog.StateChange
	for _, d := range old {
		if head.Bytes <= keptBytes || len(changes) == catalog.MaxPage-1 {
			break
		}
		changes = append(changes, catalog.StateChange{Key: d.page.Key, Expect: d.page.Version, Delete: true})
		head.Bytes -= int64(len(d.page.Value))
		if d.at.After(head.Dropped) {
			head.Dropped = d.at
		}
	}
	return head.appendChange(changes, version)
}
