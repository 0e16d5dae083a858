package exportsource

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/selection"
)

// Ahead implements selection.Series.
func (r *run) Ahead() *selection.Ahead { return &r.ahead }

// BeforePlans implements broker.Resumer.
func (r *run) BeforePlans() *txn.View { return r.beforePlans }

// announce lets the current scan prepare the first of the later chains that has rows to read.
func (r *run) announce(later []*chainRead, sizes []uint64) {
	r.ahead.Next = selection.Range{}
	i := slices.IndexFunc(sizes, func(size uint64) bool { return size > 0 })
	if i < 0 {
		return
	}
	c := later[i]
	partlyExported := len(c.at.Streams) > 0 || c.at.Packed != nil
	if !partlyExported {
		r.ahead.Next = selection.Range{Chain: c.row.Chain, From: c.start(), To: c.end - 1, Streams: upcoming{c}}
	}
}

// upcoming selects the first downloads of a chain in the background, so it does not use the cursor.
type upcoming struct{ *chainRead }

// Wants implements selection.Spans.
func (u upcoming) Wants(s selection.Span) bool {
	return u.minTime <= s.MaxTime && s.MinTime <= u.maxTime
}

// WantsAll implements selection.Spans.
func (u upcoming) WantsAll(s selection.Span) bool {
	return u.minTime <= s.MinTime && s.MaxTime <= u.maxTime
}
