package cleaned

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// ConfirmationKeys starts the keys of the owners' responses to a Fence.
const ConfirmationKeys = statetable.Cleaned + "confirmed/"

// Fence is what an auditor needs from the owners of shards before it forgets aborts. It is stored
// under statetable.WitnessAborts.
type Fence struct {
	// Ended has a Number for each lane up to which all transactions have ended. Owners refuse their rows.
	Ended [txn.Lanes]txn.Number `json:"ended"`
	// Except lists, in order, the lower Numbers that may still be open, or whose abort is unreadable.
	Except []txn.Number `json:"except,omitempty"`
	// Request, unless it is 0, asks each owner to publish its rows, to stop reading its copies of
	// deleted slots, and then to confirm.
	Request int64 `json:"request,omitempty"`
}

// Covers reports whether n is one of the ended transactions.
func (f *Fence) Covers(n txn.Number) bool {
	_, excepted := slices.BinarySearch(f.Except, n)
	return n != 0 && n <= f.Ended[n.Lane()] && !excepted
}

// Raise moves the fence up to ended, which must have ended at the frontiers. It leaves out what is open
// there, but never uncovers a transaction.
func (f *Fence) Raise(ended [txn.Lanes]txn.Number, frontiers [txn.Lanes]txn.Frontier) {
	except := slices.DeleteFunc(slices.Clone(f.Except), func(n txn.Number) bool { return frontiers[n.Lane()].Ended(n) })
	for l, last := range ended {
		for _, n := range frontiers[l].Open {
			if f.Ended[l] < n && n < last {
				except = append(except, n)
			}
		}
		f.Ended[l] = max(f.Ended[l], last)
	}
	slices.Sort(except)
	f.Except = except
}

// Exclude uncovers aborts until the next Raise. That is safe only for those that are not forgotten.
func (f *Fence) Exclude(aborts []txn.Number) {
	f.Except = slices.Concat(f.Except, aborts)
	slices.Sort(f.Except)
}

// Equal reports whether two fences make the same request.
func (f *Fence) Equal(o *Fence) bool {
	return f.Request == o.Request && f.Ended == o.Ended && slices.Equal(f.Except, o.Except)
}

// ConfirmationKey names an owner's response, whose value is the seq after its published rows, in decimal.
func (f *Fence) ConfirmationKey(c segment.Chain, term segment.Term) string {
	return fmt.Sprintf("%s%d/%s/%d", ConfirmationKeys, f.Request, c, term)
}

// DecodeFence returns the zero Fence for an empty value.
func DecodeFence(value []byte) (*Fence, error) {
	f := new(Fence)
	if len(value) > 0 && json.Unmarshal(value, f) != nil {
		return nil, fmt.Errorf("%w: state record %q; upgrade this process, or rebuild the catalog", txn.ErrUnreadable, statetable.WitnessAborts)
	}
	return f, nil
}

// LoadFence makes one query.
func LoadFence(ctx context.Context, state catalog.StateStore) (*Fence, error) {
	r, err := state.GetState(ctx, statetable.WitnessAborts)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("look up the ended transactions: %w", err)
	}
	return DecodeFence(r.Value)
}
