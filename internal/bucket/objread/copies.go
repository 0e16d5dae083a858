package objread

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/objstore"
)

// Any calls read for each bucket in order, until one call succeeds. read must verify what it gets.
//
// If all fail, the error has only the causes that decide the object's state. So while a bucket is
// unreachable, another bucket's missing or corrupt copy does not show in the error's kind.
func Any(ctx context.Context, set objstore.Set, read func(*objstore.Store) error) error {
	var unreachable, damaged []error
	var missing error
	for _, store := range set {
		err := read(store)
		if err == nil {
			return nil
		}
		if aborted, ok := errors.AsType[abortError](err); ok {
			return aborted.error
		}
		if ctx.Err() != nil {
			return inconclusiveError{context.Cause(ctx)} // the cause can be another object's loss
		}
		switch StateOf(err) {
		case Missing:
			missing = err
		case Corrupt, Replaced:
			damaged = append(damaged, err)
		default:
			unreachable = append(unreachable, err)
		}
	}
	return cmp.Or(errors.Join(unreachable...), errors.Join(damaged...), missing, objstore.ErrNotFound)
}

type abortError struct{ error }

// Abort makes Any return err at once. It is for failures that another copy cannot help with.
func Abort(err error) error { return abortError{err} }

// Head returns the size and metadata of any copy of an object.
func Head(ctx context.Context, set objstore.Set, key string) (info objstore.Info, err error) {
	err = Any(ctx, set, func(store *objstore.Store) (err error) {
		info, err = store.Head(ctx, key)
		return err
	})
	return info, err
}
