package broker

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
)

// The broker's own error kinds. Errors of the writer, reader and catalog pass through unchanged.
var (
	ErrInvalid   = errors.New("bad request")
	ErrBusy      = errors.New("too many requests in flight")
	ErrKeyReused = errors.New("idempotency key was used with other rows")
	// ErrReadOnly and ErrCannotDelete mean that this process changes nothing and knows of no owner.
	ErrReadOnly     = errors.New("this server is read-only; send the request to a writer")
	ErrCannotDelete = errors.New("this server cannot delete rows; send the request to a writer")
)

// The error kinds of chainread that a session's methods return.
var (
	ErrNoStream        = chainread.ErrNoStream
	ErrUnpublished     = chainread.ErrUnpublished
	ErrOpenTransaction = chainread.ErrOpenTransaction
	ErrChainEnded      = chainread.ErrChainEnded
	ErrStopping        = feed.ErrStopping
)

// UnreachableError means that a request could not be delivered to the shard's owner.
type UnreachableError struct {
	Owner string // empty if the shard has none
	Cause error
	// Sent means that the request may have been applied.
	Sent bool
	// Undelivered means that no attempt was sent, so the caller's whole request had no effect.
	Undelivered bool
	// Redirect means that the client has a better chance of reaching the owner than this process.
	Redirect bool

	deletes bool // the request deletes streams
}

func (e *UnreachableError) Error() string {
	switch {
	case e.Sent && e.Owner == "", errors.Is(e.Cause, ErrAwaitsTakeover): // the latter names its own remedy
		return fmt.Sprintf("%v; see strandline status", e.Cause)
	case e.Sent && e.deletes:
		return fmt.Sprintf("no response from the owner %s: %v; the delete may have been applied, or may be when that writer resumes; "+
			"make sure that it has resumed or stopped, and repeat the delete before you append again, because it also deletes newer rows", e.Owner, e.Cause)
	case e.Sent:
		return fmt.Sprintf("no response from the owner %s: %v; the request may have been applied, so a repeated append needs the same key or producer", e.Owner, e.Cause)
	case e.Redirect:
		return fmt.Sprintf("cannot forward to the owner %s: %v; send the request there, or check the writers' --advertise, --ca and --client-cert", e.Owner, e.Cause)
	case e.Owner == "":
		return fmt.Sprintf("%v: retry, or see strandline status", e.Cause)
	}
	return fmt.Sprintf("cannot forward to the owner %s: %v; retry, or see strandline status", e.Owner, e.Cause)
}

// Rejected reports whether a request was refused before anything was written, for a reason that passes.
func Rejected(err error) bool {
	if failed, ok := errors.AsType[*UnreachableError](err); ok {
		return failed.Undelivered
	}
	return chainread.Moved(err) || chainread.IsAny(err, ErrBusy, access.ErrOverQuota, localtier.ErrBackpressure, localtier.ErrDiskFull, wal.ErrBackpressure, wal.ErrFull)
}
