package chainread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var (
	// ErrUnpublished means that a shard may have acknowledged rows that a delete or a read would miss.
	ErrUnpublished = errors.New("a shard may have unpublished rows")
	// ErrOpenTransaction means that a read could not reach the last position that it named.
	// With io.EOF, it marks the normal end of an Upstream that stopped at such a transaction.
	ErrOpenTransaction = errors.New("a Kafka transaction is still open")
	// ErrReread means that a row's abort may have been cleaned up and forgotten since the row was read.
	ErrReread = errors.New("the row must be read again")
	// ErrExpiredUnread means that a shard's retention has taken rows that a Cursor had not reached.
	ErrExpiredUnread = errors.New("unread rows have expired")
	// ErrChainEnded ends the follow of a chain.
	ErrChainEnded = errors.New("the chain is closed and all of its rows were sent")
	// ErrTooManyTurns ends a read that went back to the bucket MaxTurns times.
	ErrTooManyTurns = fmt.Errorf("%w: local segments were deleted during the read; try again", catalog.ErrUnavailable)
)

// MaxTurns bounds how often a read goes back to the bucket because a local segment was deleted.
const MaxTurns = 10

// ErrNoStream means that a stream has no row. It also matches catalog.ErrNotFound.
var ErrNoStream error = noStreamError{}

type noStreamError struct{}

func (noStreamError) Error() string { return "no such stream" }
func (noStreamError) Unwrap() error { return catalog.ErrNotFound }

// NoStream returns ErrNoStream with a name.
func NoStream(name string) error { return fmt.Errorf("stream %q: %w", name, ErrNoStream) }

// AsNoStream rewords the catalog's error for a missing stream, and returns other errors unchanged.
func AsNoStream(name string, err error) error {
	if errors.Is(err, catalog.ErrNotFound) {
		return NoStream(name)
	}
	return err
}

// IsAbsent reports that a stream has no rows in the bucket. It may have unpublished ones.
func IsAbsent(err error) bool {
	return errors.Is(err, catalog.ErrNotFound) || errors.Is(err, coldload.ErrDeleted)
}

// WeakerRead ends the error of a read that would omit acknowledged rows.
const WeakerRead = "to read without those rows, use published=true, --published or the Published option"

// IncompleteError ends a read that has delivered all rows except those that only an owner may have.
// It matches ErrUnpublished.
type IncompleteError struct {
	Shard segment.Shard
	// Unreachable is the owner's address if a request to it failed.
	Unreachable string

	why string
}

func (e *IncompleteError) Error() string {
	return fmt.Sprintf("%v: shard %d: %s; %s", ErrUnpublished, e.Shard, e.why, WeakerRead)
}

// Unwrap returns ErrUnpublished.
func (*IncompleteError) Unwrap() error { return ErrUnpublished }

// OwnerError is an owner's refusal of a forwarded request.
type OwnerError struct {
	Code       string // the stable code, such as "backpressure"
	Message    string
	RetryAfter time.Duration
	From       segment.Pos // the first position that remains, if the rows were deleted
}

func (e *OwnerError) Error() string { return fmt.Sprintf("%s (%s)", e.Message, e.Code) }

// Moved reports whether a request had no effect and may succeed at the shard's next owner.
func Moved(err error) bool {
	var over *localtier.EpochError
	//nolint:errorlint // a wrapped ErrClosed can follow a write
	return err == localtier.ErrClosed || errors.Is(err, localtier.ErrNotOwner) || errors.As(err, &over)
}

// LogStopped reports whether a local log no longer serves rows, so that the bucket has all there is.
func LogStopped(err error) bool {
	return IsAny(err, localtier.ErrNotOwner, localtier.ErrFenced, localtier.ErrLeaseLost, localtier.ErrClosed, localtier.ErrHalted,
		localtier.ErrChainClosed, localtier.ErrRolledBack, wal.ErrClosed)
}

// IsOutage reports whether the catalog or the bucket did not respond.
func IsOutage(err error) bool {
	return IsAny(err, catalog.ErrUnavailable, catalog.ErrAmbiguous, objstore.ErrUnavailable, objstore.ErrShort, context.DeadlineExceeded)
}

// IsAny reports whether err matches one of the kinds.
func IsAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
