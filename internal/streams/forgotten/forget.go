package forgotten

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	batchSize = 2000
	// UnerasedKey exists while the bucket's records may name a forgotten stream.
	UnerasedKey = statetable.Journal + "unerased"
)

// ErrOlderProcess means that no stream can be forgotten yet, because that would stop a running process.
var ErrOlderProcess = errors.New("finished streams keep their names while a process of an older release uses the catalog; upgrade or stop it")

// exclusionError rewords ErrOlderProcess for features that forget no stream. The original text must
// not change, because status looks for it in stored markers.
type exclusionError struct {
	release string // the newest one to exclude
	cause   error
}

func (e exclusionError) Error() string {
	_, processes, _ := strings.Cut(e.cause.Error(), ErrOlderProcess.Error())
	return "a process of release " + e.release + " or older uses the catalog" + processes + "; upgrade or stop it first"
}

func (e exclusionError) Unwrap() error { return e.cause }

// MarkUnerased is the change that creates UnerasedKey.
func MarkUnerased() catalog.StateChange {
	return catalog.StateChange{Key: UnerasedKey, Expect: catalog.AnyVersion}
}

// Apply calls c's ForgetStreams. Its error names the release that is still running.
func Apply(ctx context.Context, c catalog.Catalog, b catalog.ForgetBatch) (int, error) {
	n, err := c.ForgetStreams(ctx, b)
	switch older := errors.Is(err, ErrOlderProcess); {
	case older && b.Exclude06:
		err = exclusionError{"0.6.0", err}
	case older && b.Exclude05:
		err = exclusionError{"0.5.0", err}
	case older && b.Exclude04:
		err = exclusionError{"0.4.0", err}
	case older && b.Exclude03:
		err = exclusionError{"0.3.0", err}
	}
	return n, err
}

// Prepare makes older releases refuse the catalog. The error may be ErrOlderProcess.
func Prepare(ctx context.Context, c catalog.Catalog) (bool, error) {
	_, err := Apply(ctx, c, catalog.ForgetBatch{})
	return err == nil, err
}

// Reason is why streams are forgotten.
type Reason int

const (
	// Finished streams have only rows that expired or were deleted.
	Finished Reason = iota
	// Purged streams leave no trace of their prefixes.
	Purged
)

// Forget raises the horizon and removes streams. The caller has verified that the bucket holds
// none of their rows.
func Forget(ctx context.Context, c catalog.Catalog, streams []catalog.Stream, why Reason) (removed int, _ error) {
	if len(streams) == 0 {
		return 0, nil
	}
	if ok, err := Prepare(ctx, c); !ok {
		return 0, err
	}
	state := c
	epochs, err := c.Topologies(ctx)
	if err == nil {
		err = raise(ctx, c, epochs, streams, why)
	}
	if err != nil {
		return 0, err
	}
	// A crash here leaves a horizon that is higher than necessary.
	for batch := range slices.Chunk(streams, batchSize) {
		n, err := Apply(ctx, c, catalog.ForgetBatch{Streams: batch})
		if removed += n; err != nil {
			return removed, err
		}
	}
	_, err = state.UpdateState(ctx, MarkUnerased()) // another auditor may have cleared it meanwhile
	return removed, err
}
