package exportsource

import (
	"slices"

	"github.com/strandline/strandline/segment"
)

// find returns nil for a chain that the cursor lacks.
func (c *Cursor) find(chain segment.Chain) *chainCursor {
	i := slices.IndexFunc(c.Chains, func(at *chainCursor) bool { return at.chain() == chain })
	if i < 0 {
		return nil
	}
	return c.Chains[i]
}

// Includes reports whether a read from the cursor would omit a row as exported.
func (c *Cursor) Includes(row *Row) bool {
	at := c.find(segment.Chain{Epoch: row.Pos.Epoch, Shard: row.Shard})
	return at != nil && row.Pos.Seq < at.from(row.Stream, row.Time)
}

// Rewind makes reads deliver the rows after an earlier cursor again. It keeps what c knows about streams
// and transactions, because some of those rows stay exported.
func (c *Cursor) Rewind(earlier *Cursor) {
	for _, at := range c.Chains {
		at.Next, at.Streams, at.Packed, at.latest = 1, nil, nil, nil
		if before := earlier.find(at.chain()); before != nil {
			at.Next, at.Streams, at.Packed = before.Next, before.Streams, before.Packed
		}
	}
}

// Passed reports whether c is known to include every row that another cursor includes.
func (c *Cursor) Passed(other *Cursor) bool {
	for _, theirs := range other.Chains {
		at := c.find(theirs.chain())
		if at == nil || at.lowest() < theirs.Listed {
			return false
		}
	}
	return true
}

// lowest returns a seq before which all streams are exported.
func (c *chainCursor) lowest() segment.Seq {
	lowest := c.Next
	for _, p := range c.Streams {
		lowest = min(lowest, p.Next)
	}
	for e := range c.Packed.all {
		lowest = min(lowest, positionOf(&e).Next)
	}
	return lowest
}
