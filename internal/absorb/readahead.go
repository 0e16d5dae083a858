package absorb

import (
	"context"
	"sync"

	"github.com/strandline/strandline/segment"
)

const (
	// Footers are read one at a time until readAheadAfter slots were found. Only a catalog outage leaves more.
	readAheadAfter = 2
	maxReadAhead   = 16
)

// readAhead reads the footers of a chain's slots in order. It remembers only slots that exist, so an absence is always current.
type readAhead struct {
	bucket Bucket
	chain  segment.Chain
	found  int
	ahead  map[segment.ID]Standing
}

// read is Read.
func (r *readAhead) read(ctx context.Context, id segment.ID) (Standing, error) {
	if slot, ok := r.ahead[id]; ok {
		delete(r.ahead, id)
		return slot, nil
	}
	var following []Standing
	if r.found >= readAheadAfter {
		following = make([]Standing, min(r.found, maxReadAhead))
	}
	var reading sync.WaitGroup
	for i := range following {
		reading.Go(func() {
			if slot, err := Read(ctx, r.bucket, r.chain, id+1+segment.ID(i)); err == nil { // a failure is met again in its turn
				following[i] = slot
			}
		})
	}
	slot, err := Read(ctx, r.bucket, r.chain, id)
	reading.Wait()
	if err != nil {
		return slot, err
	}
	r.found++
	r.ahead = map[segment.ID]Standing{}
	for _, next := range following {
		if next.Footer != nil {
			r.ahead[next.Footer.Slot.ID] = next
			r.found++
		}
	}
	return slot, nil
}

// following returns the consecutive slots after id that were read ahead.
func (r *readAhead) following(id segment.ID) (slots []Standing) {
	for slot, ok := r.ahead[id+1]; ok; slot, ok = r.ahead[slot.Footer.Slot.ID+1] {
		slots = append(slots, slot)
	}
	return slots
}
