package orphan

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Deleter is the hand that deletes. It is safe for concurrent use.
type Deleter struct {
	classes objstore.Classes
	gate    catalog.Gate                                   // nil: open
	ask     func(ctx context.Context) error                // nil: deletes may go on
	confirm func(ctx context.Context, keys []string) error // nil: deletes go through gate
}

// NewDeleter deletes from the buckets of each class.
func NewDeleter(classes objstore.Classes) *Deleter { return &Deleter{classes: classes} }

// Asking makes d send each request that deletes through gate, and ask behind it: an error of
// either is its result, and nothing was deleted. What was judged due by a clock that stepped
// since the pass began is so seen before it goes (I4).
func (d *Deleter) Asking(gate catalog.Gate, ask func(ctx context.Context) error) *Deleter {
	d.gate, d.ask = gate, ask
	return d
}

// Confirming makes d pass the keys of each delete request to confirm instead of using the gate.
// If confirm fails, nothing is deleted.
func (d *Deleter) Confirming(confirm func(ctx context.Context, keys []string) error) *Deleter {
	d.confirm = confirm
	return d
}

// Through makes an act that is no delete yet, and says in a chain's head what will be deleted.
func (d *Deleter) Through(ctx context.Context, act func(ctx context.Context) error) error {
	if d.gate == nil {
		return act(ctx)
	}
	return d.gate(ctx, act)
}

// Slots deletes slots from every bucket of class: a key is gone when it is gone
// everywhere, and absence is fine. There is one result for each key, in order. The
// caller has proven by the chain's cursors that nothing wants them. It refuses
// keys that are no slots: settled keys go through Delete and its Rights only.
func (d *Deleter) Slots(ctx context.Context, class segment.Class, keys []string) ([]objstore.DeleteResult, error) {
	for _, key := range keys {
		if k, err := segment.ParseKey(key); err != nil || k.Kind != segment.KeySlot {
			return nil, fmt.Errorf("%w: %s is not a slot: nothing was deleted", objstore.ErrInvalid, key)
		}
	}
	return d.keys(ctx, class, keys)
}

// TrimRecords deletes records of a chain's trim journal that a snapshot replaced. It
// refuses every other key.
func (d *Deleter) TrimRecords(ctx context.Context, class segment.Class, keys []string) ([]objstore.DeleteResult, error) {
	for _, key := range keys {
		if k, err := segment.ParseKey(key); err != nil || k.Kind != segment.KeyTrim {
			return nil, fmt.Errorf("%w: %s is not a trim record: nothing was deleted", objstore.ErrInvalid, key)
		}
	}
	return d.keys(ctx, class, keys)
}

// MirrorKeys deletes encryption keys of mirrored rows. It refuses every other key.
func (d *Deleter) MirrorKeys(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	for _, key := range keys {
		if k, err := segment.ParseKey(key); err != nil || k.Kind != segment.KeyMirror {
			return nil, fmt.Errorf("%w: %s is not a mirror key: nothing was deleted", objstore.ErrInvalid, key)
		}
	}
	return d.keys(ctx, segment.ClassStandard, keys)
}

func (d *Deleter) keys(ctx context.Context, class segment.Class, keys []string) (results []objstore.DeleteResult, err error) {
	set, err := d.classes.Set(string(class))
	if err != nil {
		return nil, err
	}
	send := func(ctx context.Context) error {
		if d.ask != nil {
			if err := d.ask(ctx); err != nil {
				return err
			}
		}
		results, err = set.Delete(ctx, keys)
		return err
	}
	if d.confirm == nil {
		err = d.Through(ctx, send)
	} else if err = d.confirm(ctx, keys); err == nil {
		err = send(ctx)
	}
	return results, err
}
