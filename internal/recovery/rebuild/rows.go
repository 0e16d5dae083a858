package rebuild

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

const (
	pageRows = 2000
	// mergePacks is the default number of packs of one generation that are merged.
	mergePacks = 8
)

// finish derives a chain's cursors from the pieces that were chosen.
func (c *chain) finish(now time.Time, generation uint32) {
	row := &c.row
	for _, t := range c.tracks {
		for _, p := range t.chosen {
			if p.object == nil {
				continue
			}
			p.object.used++
			if s := p.object.slot; s != nil { // a slot that was due for deletion may be the only copy
				row.Condemned = min(row.Condemned, s.ID)
			}
		}
	}
	row.Rewritten, row.CondemnedAt = row.Condemned, now
	// The last trim records may have been deleted, and a late delete must not remove a new one.
	row.TrimJournal = max(c.trimRecords+1, uint64(generation)<<32)
	row.Address, row.LeaseEnd, row.TransitBytes, row.TransitSince = "", time.Time{}, 0, time.Time{}
	row.Consumers = catalog.MergeConsumers(nil, row.Consumers, row.WatermarkSeq)
	for i := range c.history {
		if s := &c.history[i]; c.top.Settle && !s.Void && s.ID >= row.Condemned {
			s.Pending = true
			row.AddTransit(&s.SlotRow)
		}
	}
}

// pages yields all rows of the catalog.
func (r *run) pages(yield func(*catalog.LoadPage) bool) {
	for _, c := range r.ordered {
		if !r.chainPages(c, yield) {
			return
		}
		if page := r.keptPage(c); page != nil && !yield(page) {
			return
		}
	}
	if !r.streamPages(yield) {
		return
	}
	for _, group := range r.objectMarkers() {
		for group.Markers = range slices.Chunk(group.Markers, pageRows) {
			if !yield(&catalog.LoadPage{Markers: []catalog.LoadMarkers{group}}) {
				return
			}
		}
	}
}

func (r *run) readGrace() time.Duration {
	return cmp.Or(r.settings.ReadGrace, catalog.DefaultReadGrace)
}

func (r *run) chainPages(c *chain, yield func(*catalog.LoadPage) bool) bool {
	page := &catalog.LoadPage{
		Chains:  []catalog.ChainRow{c.row},
		Terms:   slices.Collect(maps.Values(c.terms)),
		Markers: []catalog.LoadMarkers{{Duty: catalog.DutyTrimCheck, Markers: []catalog.Armed{{ID: catalog.ChainID(c.Chain)}}, Delay: r.readGrace()}},
	}
	for _, s := range c.deletedSlots(c.row.CondemnedAt, formatlevel.Of(r.state) >= formatlevel.Release05) {
		page.Slots = append(page.Slots, catalog.LoadSlot{SlotRow: s})
	}
	for slots := range slices.Chunk(c.history, pageRows) {
		if !yield(page) {
			return false
		}
		due := catalog.LoadMarkers{Duty: catalog.DutySettle}
		parked := catalog.LoadMarkers{Duty: catalog.DutySettle, Reason: parkedReason}
		for _, s := range slots {
			m := catalog.Armed{ID: catalog.SettleID(c.Chain, s.ID), Class: c.top.Class}
			if o := c.slots[s.ID]; s.Pending {
				due.Markers = append(due.Markers, m)
			} else if s.Void && (c.staysParked(s.ID) || o != nil && o.keep && s.ID >= c.row.Condemned) {
				parked.Markers = append(parked.Markers, m)
			}
		}
		page = &catalog.LoadPage{Slots: slots, Markers: []catalog.LoadMarkers{due, parked}}
	}
	return yield(page)
}

func (r *run) streamPages(yield func(*catalog.LoadPage) bool) bool {
	page := &catalog.LoadPage{}
	flushFull := func(done int) bool {
		if len(page.Streams)+len(page.Refs) < pageRows {
			return true
		}
		r.progress("Loading streams", done, len(r.sorted))
		full := page
		page = &catalog.LoadPage{}
		return yield(full)
	}
	for i, s := range r.sorted {
		page.Streams = append(page.Streams, r.streamRow(s, int64(i+1)))
		if s.purging {
			page.Markers = append(page.Markers, catalog.LoadMarkers{Duty: catalog.DutyPurge, Markers: []catalog.Armed{{ID: catalog.StreamID(int64(i + 1))}}})
		}
		for ref := range s.refs {
			ref.StreamID = int64(i + 1)
			if page.Refs = append(page.Refs, ref); !flushFull(i) {
				return false
			}
		}
		if !flushFull(i) {
			return false
		}
	}
	return yield(page)
}

func (r *run) streamRow(s *stream, id int64) catalog.LoadStream {
	row := catalog.LoadStream{Stream: catalog.Stream{ID: id, Name: s.name, LiveFrom: s.liveFrom, Last: s.last, Deleted: s.deleted(), Created: s.created}}
	for _, t := range s.tracks {
		if t.chain.Epoch == s.last.Epoch {
			row.Shard = t.chain.Shard
		}
		if row.Created.IsZero() && len(t.pieces) > 0 && t.pieces[0].object != nil {
			row.Created = time.Unix(0, t.pieces[0].object.created)
		}
	}
	return row
}

// refs yields a stream's refs, each linked to the row before it.
func (s *stream) refs(yield func(catalog.Ref) bool) {
	var prev segment.Pos
	linked := false // to a ref
	for _, t := range s.tracks {
		prev = segment.Later(prev, t.lastDead())
		if len(t.chosen) > 0 && !linked {
			prev = segment.Later(prev, t.expiredBefore())
			linked = true
		}
		for rest := t.chosen; len(rest) > 0; {
			ref := rest[0].ref()
			for rest = rest[1:]; len(rest) > 0 && extend(&ref, rest[0]); {
				rest = rest[1:]
			}
			if ref.PrevLast, prev = prev, ref.LastPos(); !yield(ref) {
				return
			}
		}
	}
}

// expiredBefore bounds the row before the track's first piece where rows may have expired
// without a trace. A reader that resumes from before them must get an error.
func (t *track) expiredBefore() segment.Pos {
	first := t.chosen[0].First
	for _, s := range t.spans {
		if s.first == first && s.prev.Less(t.pos(t.live())) {
			return s.prev
		}
	}
	end := min(t.live(), first)
	if len(t.chain.inSlots.gaps(interval{1, end})) > 0 {
		return t.pos(end - 1)
	}
	return segment.Pos{}
}

func (p *piece) ref() catalog.Ref {
	ref := catalog.Ref{
		Stream: p.track.stream.name, Chain: p.track.chain.Chain, First: max(p.First, p.refFirst), Last: p.Last,
		Rows: p.Rows, RowSum: p.RowSum, Bytes: p.Raw, MinTime: p.MinTime, MaxTime: p.MaxTime,
	}
	switch o := p.object; {
	case p.accepted != nil:
		ref = *p.accepted
		ref.First = p.First
	case o == nil: // a read of any time range must meet it
		ref.Kind, ref.MinTime, ref.MaxTime = catalog.RefLost, math.MinInt64, math.MaxInt64
	default:
		ref.Key, ref.Kind, ref.Class, ref.Revision, ref.Generation = o.key, o.kind, o.class, o.revision, o.generation
		ref.Chunks, ref.Offset, ref.Stored, ref.Raw, ref.Codec, ref.CRC, ref.Sum = 1, p.offset, p.stored, p.raw, p.codec, p.crc, p.sum
		ref.SentBytes = p.sent
	}
	return ref
}

// extend adds p to ref if it is the next chunk of the same compacted object.
func extend(ref *catalog.Ref, p *piece) bool {
	if !ref.Kind.Settled() || p.object == nil || p.object.key != ref.Key || p.offset != ref.Offset+ref.Stored {
		return false
	}
	ref.Last, ref.MinTime, ref.MaxTime = p.Last, min(ref.MinTime, p.MinTime), max(ref.MaxTime, p.MaxTime)
	ref.Rows, ref.RowSum, ref.Bytes = ref.Rows+p.Rows, ref.RowSum+p.RowSum, ref.Bytes+p.Raw
	size := records.Size{Sent: ref.SentBytes, Stored: ref.Stored}.Plus(records.Size{Sent: p.sent, Stored: p.stored})
	ref.Chunks, ref.Stored, ref.SentBytes, ref.Raw = ref.Chunks+1, size.Stored, size.Sent, ref.Raw+p.raw
	if ref.Codec, ref.CRC, ref.Sum = max(ref.Codec, p.codec), 0, 0; ref.Codec < segment.CodecPacked {
		ref.Codec = 0
	}
	return true
}

// objectMarkers schedules the checks of compacted objects that have unused bytes. An unused
// copy of live rows stays for an orphan grace, in case an old auditor deletes the chosen one.
// A corrupt object is left to the operator.
func (r *run) objectMarkers() []catalog.LoadMarkers {
	dead := catalog.LoadMarkers{Duty: catalog.DutyReapCheck, Delay: r.readGrace()}
	spare := catalog.LoadMarkers{Duty: catalog.DutyReapCheck, Delay: cmp.Or(r.settings.OrphanGrace, catalog.DefaultOrphanGrace)}
	merge := catalog.LoadMarkers{Duty: catalog.DutyPackMerge}
	packs := map[string]int{}
	for _, key := range slices.Sorted(maps.Keys(r.objects)) {
		o := r.objects[key]
		if !o.kind.Settled() || len(o.pieces) == 0 || o.keep {
			continue
		}
		live, trimmed := 0, false
		for i := range o.pieces {
			p := &o.pieces[i]
			if trimmed = trimmed || p.First < p.track.live(); p.Last >= p.track.live() {
				live++
			}
		}
		if m := (catalog.Armed{ID: key, Class: o.class}); o.used < live {
			spare.Markers = append(spare.Markers, m)
		} else if trimmed {
			dead.Markers = append(dead.Markers, m)
		}
		if o.kind == catalog.RefPack && o.used > 0 {
			id := catalog.PackMergeID(o.pieces[0].track.chain.Chain, o.generation)
			if packs[id]++; packs[id] == mergePacks {
				merge.Markers = append(merge.Markers, catalog.Armed{ID: id})
			}
		}
	}
	return []catalog.LoadMarkers{dead, spare, merge, r.mirrorKeyMarkers()}
}
