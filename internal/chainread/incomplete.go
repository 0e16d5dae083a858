package chainread

import (
	"cmp"
	"errors"
	"fmt"
	"iter"

	"github.com/strandline/strandline/segment"
)

// UnlessIncomplete ends the rows of a Local pull with an error if they are fewer than its limit, and an owner may have more.
// The origin must be from before the pull. heldBack reports afterwards whether an open transaction has ended it.
func (r *Reader) UnlessIncomplete(origin Origin, limit int, rows iter.Seq2[Row, error], heldBack func() bool) iter.Seq2[Row, error] {
	if r.NeedsNoOwner(origin) {
		return rows
	}
	return func(yield func(Row, error) bool) {
		count := 0
		for row, err := range rows {
			if count == 0 && IsAbsent(err) { // its owner may have it
				break
			}
			count++
			if !yield(row, err) || err != nil || count == limit {
				return
			}
		}
		if !heldBack() {
			yield(Row{}, cmp.Or(origin.Err, origin.Unconfirmed, fmt.Errorf("%w: the writer of shard %d cannot be asked, so the cursor may not have reached the end; retry, or see strandline status",
				ErrUnpublished, origin.Chain.Shard)))
		}
	}
}

// MissingOwners collects the owners that a read of many chains could not query, so that it reads the other chains before it fails.
type MissingOwners struct {
	Shards []segment.Shard
	// Unreachable is for Prefix.Unreachable.
	Unreachable []string
}

// Note takes the result of one chain's read. It keeps an *IncompleteError, and returns any other error.
func (m *MissingOwners) Note(err error) error {
	incomplete, ok := errors.AsType[*IncompleteError](err)
	if !ok {
		return err
	}
	m.Shards = append(m.Shards, incomplete.Shard)
	if incomplete.Unreachable != "" {
		m.Unreachable = append(m.Unreachable, incomplete.Unreachable)
	}
	return nil
}

// Err returns nil if the read is complete, and otherwise an error that matches ErrUnpublished.
func (m *MissingOwners) Err() error {
	if len(m.Shards) == 0 {
		return nil
	}
	return OwnersNeeded(m.Shards)
}

// OwnersNeeded returns the ErrUnpublished of a request that could not query the owners of some shards.
func OwnersNeeded(shards []segment.Shard) error {
	return fmt.Errorf("%w: the writers of shards %v could not be asked; see strandline status; %s", ErrUnpublished, shards, WeakerRead)
}
