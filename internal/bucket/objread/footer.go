package objread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Store is the part of an *objstore.Store that reads the end of an object.
type Store interface {
	ReadSuffix(ctx context.Context, key string, n int64) ([]byte, objstore.Info, error)
}

// Object selects the footer of a slot, a stream object or a pack.
type Object struct {
	Key       string
	Identity  Identity // nil accepts any valid footer
	TailBytes int64    // the length of the first read; 0 means segment.TailBytes
}

// Tail is the end of one copy of an object.
type Tail struct {
	Footer *segment.Footer
	Info   objstore.Info
	Bytes  []byte // the last bytes, which can include chunks that are not verified yet
}

var errChanged = fmt.Errorf("%w: the object changed while it was read", segment.ErrTailRead)

// Footer reads the footer of one bucket's copy with one GET, or two if the footer is large. With an
// error, the result has whatever was read.
func Footer(ctx context.Context, store Store, o Object) (t Tail, err error) {
	t.Footer, err = segment.ReadFooterSized(cmp.Or(o.TailBytes, segment.TailBytes), func(n int64) ([]byte, int64, error) {
		err := t.fetch(ctx, store, o.Key, n)
		return t.Bytes, t.Info.Size, err
	})
	if err == nil {
		err = o.Identity.Check(t.Footer)
	}
	return t, err
}

func (t *Tail) fetch(ctx context.Context, store Store, key string, n int64) (err error) {
	previous := t.Info.ETag
	t.Bytes, t.Info, err = store.ReadSuffix(ctx, key, n)
	if errors.Is(err, objstore.ErrRange) {
		return inconclusiveError{err} // every object has a suffix, so the store is at fault
	}
	if err == nil && previous != "" && t.Info.ETag != previous {
		return &objstore.Error{Op: "get", Key: key, Kind: objstore.ErrPrecondition, Err: errChanged}
	}
	return err
}

// AnyFooter reads the footer of the first copy that has a valid one with the wanted identity.
func AnyFooter(ctx context.Context, set objstore.Set, o Object) (t Tail, err error) {
	err = Any(ctx, set, func(store *objstore.Store) (err error) {
		t, err = Footer(ctx, store, o)
		return err
	})
	if err != nil {
		return Tail{}, err
	}
	return t, nil
}

// EveryFooter yields the result of Footer for each copy that is not missing. It is for guards that
// must know all that a delete would remove.
func EveryFooter(ctx context.Context, set objstore.Set, o Object) iter.Seq2[Tail, error] {
	return func(yield func(Tail, error) bool) {
		for _, store := range set {
			t, err := Footer(ctx, store, o)
			if StateOf(err) != Missing && !yield(t, err) {
				return
			}
		}
	}
}
