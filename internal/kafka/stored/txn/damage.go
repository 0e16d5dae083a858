package txn

import (
	"cmp"
	"context"
	"path"
	"strconv"

	"github.com/strandline/strandline/catalog"
)

// Damage has an ErrUnreadable for each lane that cannot be read. Background jobs continue with the others.
type Damage [Lanes]error

// Err returns the error of the first damaged lane, or nil.
func (d *Damage) Err() error { return cmp.Or(d[:]...) }

// addHead blames all lanes for a key that belongs to none, because it may have displaced a head from the page.
func (d *Damage) addHead(key string) {
	if l, ok := laneOfHead(key); ok {
		d[l] = unreadable(key)
		return
	}
	for l := range d {
		d[l] = unreadable(key)
	}
}

// readLanes is ReadHeads for callers that can do without some lanes. They must not write those.
func readLanes(ctx context.Context, state catalog.StateStore) (*Heads, Damage, error) {
	page, err := state.ListState(ctx, HeadKeys, "", Lanes)
	if err != nil {
		return nil, Damage{}, err
	}
	heads, damage := decodeLanes(page.Records, page.Now)
	return heads, damage, nil
}

// EachReadableAbort is EachAbort, but passes an unreadable record to skip, with the Number in its key or zero.
func EachReadableAbort(ctx context.Context, state catalog.StateStore, visit func(AbortRecord) error, skip func(Number, error) error) error {
	return eachRecord(ctx, state, AbortKeys, "", largePage, func(r catalog.StateRecord) error {
		a, err := decode[AbortRecord](r)
		if err == nil && a.Number.key(AbortKeys) == r.Key {
			return visit(a)
		}
		n, err := strconv.ParseUint(path.Base(r.Key), 16, 64)
		if err != nil {
			n = 0
		}
		return skip(Number(n), unreadable(r.Key))
	})
}
