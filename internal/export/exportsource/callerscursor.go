package exportsource

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/strandline/strandline/internal/server/access"
)

// maxCallersTableBytes bounds the decompressed tables of a request. A million streams take about a quarter of it.
const maxCallersTableBytes = 64 << 20

var (
	errBadChain      = errors.New("a position is missing or out of range")
	errForeignStream = errors.New("it lists a stream that the token may not read")
)

// callersCursor is a Cursor whose tables are still compressed.
type callersCursor struct {
	Cursor
	Streams string `json:"streams"`
	Chains  []*struct {
		chainCursor
		Packed string `json:"packed"`
	} `json:"chains"`
}

// parseCallersCursor does not trust its input. It refuses the names of other teams' streams, because a
// read would report whether they were deleted or purged.
func parseCallersCursor(text []byte, allowed access.Prefixes) (*Cursor, error) {
	var in callersCursor
	err := json.Unmarshal(text, &in)
	if err != nil {
		return nil, err
	}
	c, budget := &in.Cursor, tableBudget(maxCallersTableBytes)
	c.Streams, err = budget.parse(in.Streams)
	if err != nil {
		return nil, err
	}
	if err := c.upgrade(); err != nil {
		return nil, err
	}
	for e := range c.Streams.all {
		if !allowed.Has(e.Name) {
			return nil, errForeignStream
		}
	}
	for _, chain := range in.Chains {
		if chain == nil {
			return nil, errBadChain
		}
		chain.chainCursor.Packed, err = budget.parse(chain.Packed)
		if err != nil {
			return nil, err
		}
		c.Chains = append(c.Chains, &chain.chainCursor)
	}
	if slices.ContainsFunc(c.Chains, func(at *chainCursor) bool { return !at.valid() }) {
		return nil, errBadChain
	}
	return c, nil
}

func (c *chainCursor) valid() bool {
	for name, p := range c.Streams {
		if p == nil || !new(table).accepts(name) {
			return false
		}
	}
	return c.lowest() > 0
}

// tableBudget is how many bytes further tables may have.
type tableBudget int

// parse returns nil for empty text.
func (b *tableBudget) parse(text string) (*table, error) {
	if text == "" {
		return nil, nil
	}
	t := &table{}
	if err := t.inflate([]byte(text), int(*b)); err != nil {
		return nil, err
	}
	*b -= tableBudget(len(t.data))
	return t, nil
}
