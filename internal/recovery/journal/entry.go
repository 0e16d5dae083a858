package journal

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

const (
	// partBytes is the estimated uncompressed size at which an entry starts another record.
	partBytes = 2 << 20
	// itemBytes is roughly the JSON of one item, without its names.
	itemBytes = 150
	pageSize  = 2000
)

// entry reads a catalog into records of bounded size.
type entry struct {
	cat catalog.Catalog
	id  witness.Entry
	put func(part uint32, r *Record) error

	record Record
	size   int
	parts  uint32
	covers []Range
	after  []uint64

	missedEvents bool // see missedEventsKey
}

// added counts an item and writes the record if it is full.
func (e *entry) added(extraBytes int) error {
	if e.size += itemBytes + extraBytes; e.size < partBytes {
		return nil
	}
	full := e.record
	e.record, e.size = Record{}, 0
	e.parts++
	return e.put(e.parts-1, &full)
}

// finish writes the last record.
func (e *entry) finish(part uint32) error {
	e.record.Parts, e.record.Covers, e.record.After = int(e.parts)+1, e.covers, e.after
	return e.put(part, &e.record)
}

func readSettings(ctx context.Context, cat catalog.Catalog) (*Settings, error) {
	s, err := cat.Settings(ctx)
	if err != nil {
		return nil, err
	}
	epochs, err := cat.Topologies(ctx)
	return &Settings{ReadGrace: s.ReadGrace.Value, OrphanGrace: s.OrphanGrace.Value, Epochs: epochs}, err
}

func (e *entry) addStream(s *catalog.Stream) error {
	trim := segment.StreamTrim{Name: s.Name, LiveFrom: s.LiveFrom, Deleted: s.Deleted}
	e.record.Streams = append(e.record.Streams, Stream{trim, s.Last, s.Created})
	return e.added(len(s.Name))
}

func (e *entry) addState(s State) error {
	e.record.State = append(e.record.State, s)
	return e.added(len(s.Key) + len(s.Value))
}

func (e *entry) addSpans(refs []catalog.Ref) error {
	for i := range refs {
		e.record.Spans = append(e.record.Spans, spanOf(&refs[i]))
		if err := e.added(len(refs[i].Stream) + len(refs[i].Key)); err != nil {
			return err
		}
	}
	return nil
}

func (e *entry) addChain(row *catalog.ChainRow) error {
	e.record.Chains = append(e.record.Chains, *row)
	return e.added(itemBytes * len(row.Consumers))
}

// addHistory adds a chain's row, its terms and the given slots.
func (e *entry) addHistory(ctx context.Context, row *catalog.ChainRow, slots []catalog.SlotRow) error {
	terms, err := e.cat.Terms(ctx, row.Chain)
	if err != nil {
		return err
	}
	e.record.Terms, e.record.Slots = append(e.record.Terms, terms...), append(e.record.Slots, slots...)
	e.size += itemBytes * (len(terms) + 2*len(slots))
	return e.addChain(row)
}

// addRange adds every ref with rows in r. Compaction between two pages hides no row, because
// the refs are read in the order of their last seqs and merging only raises those.
func (e *entry) addRange(ctx context.Context, r Range) error {
	if r.First >= r.Next {
		return nil
	}
	for from := r.First; ; {
		refs, err := e.cat.ChainRefs(ctx, r.Chain, from, pageSize)
		if err != nil {
			return err
		}
		refs = slices.DeleteFunc(refs, func(ref catalog.Ref) bool { return ref.Last >= r.Next })
		if err := e.addSpans(refs); err != nil {
			return err
		}
		if len(refs) < pageSize {
			break
		}
		from = refs[pageSize-1].Last + 1
	}
	e.covers = append(e.covers, r)
	for after := (*catalog.Ref)(nil); ; {
		refs, more, err := e.cat.RefsAcross(ctx, r.Chain, r.Next-1, after, pageSize)
		if err == nil {
			err = e.addSpans(refs)
		}
		if err != nil || !more {
			return err
		}
		after = &refs[len(refs)-1]
	}
}

func eachDurable(ctx context.Context, cat catalog.Catalog, visit func(*catalog.StateRecord) error) error {
	var prefixes []string
	for _, family := range statetable.Families {
		if family.Durability == statetable.Journaled && family.Prefix != statetable.Kafka {
			prefixes = append(prefixes, family.Prefix)
		}
	}
	for ; len(prefixes) > 0; prefixes = prefixes[1:] {
		for after, more := "", true; more; {
			page, err := cat.ListState(ctx, prefixes[0], after, pageSize)
			if err != nil {
				return err
			}
			for i := range page.Records {
				if err := visit(&page.Records[i]); err != nil {
					return err
				}
				if after = page.Records[i].Key; after == statetable.RebuildTopics {
					prefixes = append(prefixes, statetable.Kafka)
				}
			}
			more = page.More
		}
	}
	return nil
}

// addEverything adds what a checkpoint holds. Streams and watermarks are read after the refs,
// so that they explain every ref that was deleted meanwhile.
func (e *entry) addEverything(ctx context.Context) error {
	rows, err := e.cat.Chains(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		if err := e.addRange(ctx, Range{rows[i].Chain, 1, rows[i].NextSeq}); err != nil {
			return err
		}
	}
	if err := e.addAllStreams(ctx); err != nil {
		return err
	}
	if err := e.addAllEvents(ctx); err != nil {
		return err
	}
	if err := e.addAllPurges(ctx); err != nil {
		return err
	}
	if err := e.addAllChains(ctx); err != nil {
		return err
	}
	if err := e.addAllKept(ctx); err != nil {
		return err
	}
	if e.record.Settings, err = readSettings(ctx, e.cat); err != nil {
		return err
	}
	return eachDurable(ctx, e.cat, func(r *catalog.StateRecord) error { return e.addState(State{Key: []byte(r.Key), Value: r.Value}) })
}

func (e *entry) addAllChains(ctx context.Context) error {
	rows, err := e.cat.Chains(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		slots, err := catalog.RetentionSlots(ctx, e.cat, &rows[i])
		if err != nil {
			return err
		}
		if err := e.addHistory(ctx, &rows[i], slots); err != nil {
			return err
		}
	}
	return nil
}

func (e *entry) addAllStreams(ctx context.Context) error {
	for after := ""; ; {
		page, err := e.cat.Streams(ctx, after, pageSize)
		if err != nil {
			return err
		}
		for i := range page {
			if err := e.addStream(&page[i]); err != nil {
				return err
			}
		}
		if len(page) < pageSize {
			return nil
		}
		after = page[pageSize-1].Name
	}
}
