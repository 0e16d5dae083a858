package txn

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
)

// Range is Numbers of one lane whose rows are hidden. Ranges do not overlap.
type Range struct {
	First Number `json:"first"`
	Last  Number `json:"last"`
	// Void ranges are permanent, because nobody knows where their rows are. Any other range is one
	// transaction, and has an AbortRecord.
	Void bool `json:"void,omitempty"`
}

// Put returns the change that stores r.
func (r Range) Put() catalog.StateChange { return put(r.Last.key(RangeKeys), r, catalog.AnyVersion) }

// ReadRanges returns a lane's ranges that end at or after from, in order.
func ReadRanges(ctx context.Context, state catalog.StateStore, l Lane, from Number) (all []Range, _ error) {
	after := ""
	if from >= Lanes {
		after = (from - Lanes).key(RangeKeys)
	}
	err := each(ctx, state, l.key(RangeKeys), after, 0, func(r Range) error {
		all = append(all, r)
		return nil
	})
	return all, err
}

// AbortRecord says where the rows of an aborted transaction are. Readers need only its Range.
type AbortRecord struct {
	Number Number `json:"number"`
	// Started and At are when the transaction began and ended, by the catalog's clock.
	Started time.Time `json:"started,omitzero"`
	At      time.Time `json:"at"`
	Topics  []Topic   `json:"topics"`
}

// Put returns the change that stores a.
func (a AbortRecord) Put() catalog.StateChange {
	return put(a.Number.key(AbortKeys), a, catalog.AnyVersion)
}

// EachAbort visits the aborts that are not forgotten, by lane and Number.
func EachAbort(ctx context.Context, state catalog.StateStore, visit func(AbortRecord) error) error {
	return each(ctx, state, AbortKeys, "", largePage, visit)
}

// Abort ends an ID's open transaction as its timeout would, and returns what it was. Unless n is zero,
// the transaction must have that Number. The error is ErrNotOpen if there is none.
func Abort(ctx context.Context, cat catalog.Catalog, id string, n Number) (was Producer, _ error) {
	var refusal error
	err := Change(ctx, cat, LaneOf(id), func(ctx context.Context, u *Update) error {
		found, err := ReadProducers(ctx, u.state, id)
		if err != nil {
			return err
		}
		was = found[id]
		refusal = was.checkOpen(id, n)
		if !was.Exists() {
			return refusal
		}
		if refusal == nil {
			n = was.Number // a retry must not abort the next one
			u.Fence(was, Operator)
		} else {
			u.Confirm() // this may repeat an abort that was not acknowledged
		}
		return nil // a refusal is returned only after the write
	})
	return was, cmp.Or(err, refusal)
}

func (p Producer) checkOpen(id string, n Number) error {
	if p.State != Ongoing {
		return fmt.Errorf("%w: transactional ID %.200q", ErrNotOpen, id)
	}
	if n != 0 && p.Number != n {
		return fmt.Errorf("%w: transactional ID %.200q has transaction %d open, not %d; to abort that one, use its number", ErrNotOpen, id, p.Number, n)
	}
	return nil
}
