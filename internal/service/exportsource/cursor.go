package exportsource

import (
	"cmp"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
)

// Cursor records which rows are exported. Its JSON form is stored in destinations, so fields can only
// be added. The zero value starts at the first live rows.
type Cursor struct {
	Chains []*chainCursor `json:"chains,omitempty"`
	// Known has the last row of each stream in the latest listing, so that a stream can be named after
	// the catalog has forgotten it.
	Known map[string]segment.Pos `json:"known,omitempty"`

	// TopicID distinguishes Query.Topic from other topics of its name.
	TopicID string `json:"topic_id,omitempty"`
	// CaughtUp is when the last complete read of Query.Topic began. It is zero until a record is exported.
	CaughtUp time.Time `json:"caught_up,omitzero"`
	// Lanes has the Kafka transactions with exported rows.
	Lanes map[txn.Lane]*laneCursor `json:"lanes,omitempty"`
}

type chainCursor struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	// Next is the position of the streams that are not in Streams.
	Next segment.Seq `json:"next"`
	// Listed is where the chain ended before the latest listing.
	Listed  segment.Seq          `json:"listed"`
	Streams map[string]*position `json:"streams,omitempty"`
}

func (c *chainCursor) chain() segment.Chain { return segment.Chain{Epoch: c.Epoch, Shard: c.Shard} }

// position returns a stream's own position, which it creates if necessary.
func (c *chainCursor) position(stream string) *position {
	if p := c.Streams[stream]; p != nil {
		return p
	}
	if c.Streams == nil {
		c.Streams = map[string]*position{}
	}
	p := &position{Next: c.Next}
	c.Streams[stream] = p
	return p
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
