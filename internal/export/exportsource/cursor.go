package exportsource

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// Cursor records which rows are exported. Its JSON form is stored in destinations, so fields can only
// be added. The zero value starts at the first live rows.
type Cursor struct {
	Chains []*chainCursor `json:"chains,omitempty"`
	// Streams has the last row of each stream in the latest listing, so that a stream can be named after
	// the catalog has forgotten it. Its LiveFrom follows the purged rows that a read has reported.
	Streams *table `json:"streams,omitempty"`
	// Known is Streams as release 0.6.0 stored it.
	Known map[string]segment.Pos `json:"known,omitempty"`
	// Kafka means that Query.Prefix selects, or is likely to select, partitions of topics.
	Kafka bool `json:"kafka,omitempty"`

	// These are the erasures, purges, undeletes and restores that earlier runs have handled.
	Erasures        *erasureMark   `json:"erasures,omitempty"`
	Purges          forgotten.Seen `json:"purges,omitempty"`
	Undeletes       forgotten.Seen `json:"undeletes,omitempty"`
	UndeletedTopics []string       `json:"undeleted_topics,omitempty"` // by ID
	Restored        segment.Epoch  `json:"restored,omitempty"`

	// TopicID distinguishes Query.Topic from other topics of its name.
	TopicID string `json:"topic_id,omitempty"`
	// CaughtUp is when the last complete read of Query.Topic began. It is zero until a record is exported.
	CaughtUp time.Time `json:"caught_up,omitzero"`
	// Lanes has the Kafka transactions with exported rows.
	Lanes map[txn.Lane]*laneCursor `json:"lanes,omitempty"`
}

// upgrade moves Known to Streams.
func (c *Cursor) upgrade() error {
	if len(c.Known) == 0 {
		return nil
	}
	c.Streams = &table{}
	for _, name := range slices.Sorted(maps.Keys(c.Known)) {
		if !c.Streams.accepts(name) {
			return errBadTable
		}
		c.Streams.add(&entry{Stream: catalog.Stream{Name: name, Last: c.Known[name]}})
	}
	c.Known = nil
	return nil
}

type chainCursor struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	// Next is the position of the streams that are in neither Streams nor Packed.
	Next segment.Seq `json:"next"`
	// Listed is where the chain ended before the latest listing.
	Listed  segment.Seq          `json:"listed"`
	Streams map[string]*position `json:"streams,omitempty"`
	// Packed has positions in the form of position.entry. Streams overrides it.
	Packed *table `json:"packed,omitempty"`

	packEvery int // how many positions are added at least between two calls of pack
	added     int

	// The position that was last returned, which saves most lookups.
	latest       *position
	latestStream string
}

func (c *chainCursor) chain() segment.Chain { return segment.Chain{Epoch: c.Epoch, Shard: c.Shard} }

// lookup returns a stream's position, which the caller must not change.
func (c *chainCursor) lookup(stream string) position {
	if p := c.Streams[stream]; p != nil {
		return *p
	}
	if packed, ok := c.Packed.get(stream); ok {
		return positionOf(&packed)
	}
	return position{Next: c.Next}
}

// from is position.from for a stream.
func (c *chainCursor) from(stream string, maxTime int64) segment.Seq {
	p := c.lookup(stream)
	return p.from(maxTime)
}

// position returns a stream's own position, which it creates if necessary. It is valid until the next call.
func (c *chainCursor) position(stream string) *position {
	if c.latest != nil && c.latestStream == stream {
		return c.latest
	}
	p := c.Streams[stream]
	if p == nil {
		// The interval grows with the work of a call, so the total work stays in proportion to the streams.
		if c.added >= max(c.packEvery, (c.Packed.len()+len(c.Streams))/4) {
			c.pack()
		}
		p = new(c.lookup(stream))
		c.set(stream, p)
	}
	c.latest, c.latestStream = p, stream
	return p
}

func (c *chainCursor) set(stream string, p *position) {
	if c.Streams == nil {
		c.Streams = map[string]*position{}
	}
	c.Streams[stream] = p
	c.added++
}

// pack moves the positions from Streams to Packed, except those with too many passes for an entry.
func (c *chainCursor) pack() {
	entries := make([]entry, 0, len(c.Streams))
	unpacked := c.Streams
	c.Streams, c.latest = nil, nil
	for name, p := range unpacked {
		if e, fits := p.entry(name); fits {
			entries = append(entries, e)
		} else {
			c.set(name, p)
		}
	}
	c.added = 0
	if len(entries) > 0 {
		slices.SortFunc(entries, byName)
		c.Packed = merged(c.Packed.all, entries)
	}
}

// rewrite lets keep change each stream's own position, and drops those for which it returns false.
func (c *chainCursor) rewrite(keep func(stream string, p *position) bool) {
	c.pack()
	unpacked, packed := c.Streams, &table{}
	c.Streams = nil
	for name, p := range unpacked {
		if keep(name, p) {
			c.set(name, p)
		}
	}
	for old := range c.Packed.all {
		p := positionOf(&old)
		if unpacked[old.Name] != nil || !keep(old.Name, &p) {
			continue
		}
		if e, fits := p.entry(old.Name); fits {
			packed.add(&e)
		} else {
			c.set(old.Name, &p)
		}
	}
	c.Packed = packed.trimmed()
}

// finish moves the chain and all streams but the held ones to a seq, and keeps only the positions that differ.
func (c *chainCursor) finish(end segment.Seq, maxTime int64, held map[string]bool) {
	c.Next = max(c.Next, end)
	c.rewrite(func(stream string, p *position) bool {
		if !held[stream] {
			p.advance(end, maxTime)
		}
		p.postponed = 0
		return p.Next != c.Next || len(p.Passes) > 0
	})
}

// position is a stream's progress in one chain.
type position struct {
	// Next is the first seq that may still have to be exported.
	Next segment.Seq `json:"next"`
	// Passes are the reads that continued past Next, and left out rows because of Query.Until.
	Passes []pass `json:"passes,omitempty"`

	postponed segment.Seq // the first row that the current read leaves out for that reason, or 0
}

// pass has exported the rows before a seq whose time is at most MaxTime.
type pass struct {
	Before  segment.Seq `json:"before"`
	MaxTime int64       `json:"max_time,string"`
}

// entry has Next as its Last.Seq. Its extra bytes are postponed and the passes, if there are any.
func (p *position) entry(stream string) (_ entry, fits bool) {
	var extra []byte
	if p.postponed != 0 || len(p.Passes) > 0 {
		extra = binary.AppendUvarint(extra, uint64(p.postponed))
	}
	for _, earlier := range p.Passes {
		extra = binary.AppendUvarint(binary.AppendUvarint(extra, uint64(earlier.Before)), uint64(earlier.MaxTime))
	}
	e := entry{Stream: catalog.Stream{Name: stream, Last: segment.Pos{Seq: p.Next}}, extra: string(extra)}
	return e, len(extra) <= maxExtraBytes
}

// positionOf reverses position.entry.
func positionOf(e *entry) position {
	extra := []byte(e.extra)
	next := func() uint64 {
		value, n := binary.Uvarint(extra)
		if n <= 0 {
			n = len(extra)
		}
		extra = extra[n:]
		return value
	}
	p := position{Next: e.Last.Seq, postponed: segment.Seq(next())}
	for len(extra) > 0 {
		p.Passes = append(p.Passes, pass{Before: segment.Seq(next()), MaxTime: int64(next())})
	}
	return p
}

// from returns the first seq at which a row up to maxTime may not be exported yet.
func (p *position) from(maxTime int64) segment.Seq {
	from := p.Next
	for _, earlier := range p.Passes {
		if earlier.MaxTime >= maxTime {
			from = max(from, earlier.Before)
		}
	}
	return from
}

func (p *position) postpone(row segment.Seq) {
	p.postponed = min(cmp.Or(p.postponed, row), row)
}

// advance records that the rows before a seq are exported, except those after maxTime that were postponed.
func (p *position) advance(before segment.Seq, maxTime int64) {
	if len(p.Passes) == 0 && p.postponed == 0 { // the usual case, which runs for every row
		p.Next = max(p.Next, before)
		return
	}
	from := p.from(maxTime)
	if before <= from {
		return
	}
	if from == p.Next {
		p.Next = max(p.Next, min(cmp.Or(p.postponed, before), before))
	}
	p.Passes = slices.DeleteFunc(p.Passes, func(earlier pass) bool {
		superseded := earlier.Before <= before && earlier.MaxTime <= maxTime
		return superseded || earlier.Before <= p.Next
	})
	if p.Next < before {
		p.Passes = append(p.Passes, pass{Before: before, MaxTime: maxTime})
	}
}
