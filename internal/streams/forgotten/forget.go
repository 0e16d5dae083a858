package forgotten

import (
	"context"
	"errors"
	"fmt"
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

// Batch is one transaction of a Store.
type Batch struct {
	// Streams are removed if they are as given, and have no ref and no teardown marker.
	Streams []catalog.Stream
	// Burned are keys whose intents are removed with their markers, if they are burned.
	Burned []string
	// Events get a new subject and detail.
	Events []catalog.AuditRow
	// Force skips the check for older processes.
	Force bool
	// Exclude03 also makes release 0.3.0 refuse the catalog. Only PostgreSQL sees its processes.
	// Only package formatlevel sets it.
	Exclude03 bool
	// Exclude04 does the same for release 0.4.0.
	Exclude04 bool
	// Exclude05 does the same for release 0.5.0.
	Exclude05 bool
	// Exclude06 does the same for release 0.6.0.
	Exclude06 bool
}

// Store is the catalog operation that forgets streams. All three catalogs implement it.
type Store interface {
	// ForgetStreams applies a batch of at most catalog.MaxPage streams, and returns how many it removed.
	// Any batch makes older releases refuse the catalog from then on. The first one therefore fails
	// with ErrOlderProcess if such a process is seen to be connected.
	ForgetStreams(ctx context.Context, b Batch) (int, error)
}

// Apply calls c's ForgetStreams. The error is errors.ErrUnsupported if it has none.
func Apply(ctx context.Context, c catalog.Catalog, b Batch) (int, error) {
	if s, ok := c.(Store); ok {
		n, err := s.ForgetStreams(ctx, b)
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
	return 0, fmt.Errorf("%w: this catalog cannot forget streams", errors.ErrUnsupported)
}

// Prepare makes older releases refuse the catalog. It reports false for a catalog that cannot
// forget, which keeps its streams. The error may be ErrOlderProcess.
func Prepare(ctx context.Context, c catalog.Catalog) (bool, error) {
	if _, ok := c.(catalog.StateStore); !ok {
		return false, nil
	}
	_, err := Apply(ctx, c, Batch{})
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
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
	state := catalog.StateOf(c)
	epochs, err := c.Topologies(ctx)
	if err == nil {
		err = raise(ctx, c, epochs, streams, why)
	}
	if err != nil {
		return 0, err
	}
	// A crash here leaves a horizon that is higher than necessary.
	for batch := range slices.Chunk(streams, batchSize) {
		n, err := Apply(ctx, c, Batch{Streams: batch})
		if removed += n; err != nil {
			return removed, err
		}
	}
	_, err = state.UpdateState(ctx, MarkUnerased()) // another auditor may have cleared it meanwhile
	return removed, err
}
