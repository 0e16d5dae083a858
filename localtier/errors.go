package localtier

import (
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// The kinds of this package; callers use errors.Is, or errors.As for the structs.
var (
	// ErrNotOwner: the stream's shard is not served here. Nothing was written.
	ErrNotOwner = errors.New("not the owner of this shard")
	// ErrBackpressure: a cap is reached; the same append may be made again later.
	// Nothing was written.
	ErrBackpressure = errors.New("backpressure")
	// ErrDiskFull: a BackpressureError for want of disk. Nothing was written; appends go on by
	// themselves once there is room again.
	ErrDiskFull = errors.New("disk full")
	// ErrOverdue is a BackpressureError for an append with MayRepeat, while earlier appends have waited
	// longer than senders do. Nothing was written.
	ErrOverdue = errors.New("acknowledgements are overdue")
	// ErrPartial: a PartialError. The first rows of the append are durable, the rest is refused
	// with one of the kinds above, which is then true of the rest.
	ErrPartial = errors.New("the append was partly applied")
	// ErrTooLarge: a row that no frame can hold. Nothing was written.
	ErrTooLarge = errors.New("row too large")
	// ErrInvalid: a request that cannot be right. Nothing was written.
	ErrInvalid = shardenv.ErrInvalid
	// ErrFenced: the chain belongs to another owner by now. Appends and local reads
	// stop; the local segments stay.
	ErrFenced = errors.New("fenced")
	// ErrLeaseLost: the lease ran out and could not be renewed; another process may
	// own the chain. Appends go on once the catalog answers.
	ErrLeaseLost = errors.New("lease expired")
	// ErrHalted: the shard stopped on damage; a person has to look.
	ErrHalted = errors.New("shard halted")
	// ErrClosed: the writer is closing or closed.
	ErrClosed = errors.New("writer closed")
	// ErrHeld: another owner's lease on the chain lives.
	ErrHeld = errors.New("chain is owned by another writer")
	// ErrChainClosed: the chain's epoch has ended.
	ErrChainClosed = errors.New("chain is closed")
	// ErrRolledBack: the catalog is older than the bucket says.
	ErrRolledBack = catalog.ErrRolledBack
	// ErrLeftover: the directory holds segments, and the catalog knows nothing of a writer
	// that may have made them.
	ErrLeftover = errors.New("directory belongs to a writer unknown to the catalog")
	// ErrUnpublished: closed with segments that the shared tier does not hold.
	ErrUnpublished = errors.New("segments left unpublished")
	// ErrNotLocal: rows below what this directory still has: read them from the bucket.
	ErrNotLocal = errors.New("rows are not local any more")
	// ErrSequence: a producer's sequence that is not its next. Nothing was written.
	ErrSequence = errors.New("not the producer's next sequence")
	// ErrNoConsumer: the shard has no such durable consumer.
	ErrNoConsumer = errors.New("no such consumer")
	// ErrQuarantine: more lies in quarantine than Config.QuarantineMax.
	ErrQuarantine = errors.New("quarantine exceeds its size limit")
	// ErrUnjudged: it is not known yet which rows of a quarantined directory the chain has.
	ErrUnjudged = errors.New("not judged yet")
	// ErrTooManyConsumers: the shard has as many as a segment can carry.
	ErrTooManyConsumers = errors.New("too many consumers")
)

// NotOwnerError says who owns the stream's shard, as far as the catalog knows.
type NotOwnerError struct {
	Stream string // empty: the shard itself was asked for
	Shard  segment.Shard
	Owner  string // address; empty if unknown
	Nobody bool   // it is known that no process has taken the shard yet
}

func (e *NotOwnerError) Error() string {
	what := fmt.Sprintf("shard %d", e.Shard)
	if e.Stream != "" {
		what = fmt.Sprintf("stream %q belongs to shard %d, which", e.Stream, e.Shard)
	}
	switch {
	case e.Owner != "":
		return fmt.Sprintf("%s is not served here; its owner is %s", what, e.Owner)
	case e.Nobody:
		return fmt.Sprintf("%s has no writer yet: start one with `strandline writer --shards %d`", what, e.Shard)
	}
	return what + " is not served here; its owner is unknown: see `strandline status`"
}

func (e *NotOwnerError) Unwrap() error { return ErrNotOwner }

// BackpressureError says which cap was met and when to come again.
type BackpressureError struct {
	Chain      segment.Chain
	Reason     string
	RetryAfter time.Duration
	Full       bool // the disk is what lacks; it matches ErrDiskFull, too
	Overdue    bool // earlier appends are still unacknowledged; it matches ErrOverdue, too
}

func (e *BackpressureError) Error() string {
	if e.Full {
		return fmt.Sprintf("chain %s is temporarily rejecting appends: %s; free disk space (see `du -sh` and `strandline quarantine ls`) and appends"+
			" resume automatically; reads and uploads continue, and nothing acknowledged is lost", e.Chain, e.Reason)
	}
	return fmt.Sprintf("chain %s is temporarily rejecting appends: %s; try again in %v", e.Chain, e.Reason, e.RetryAfter)
}

// Unwrap lets errors.Is find the kinds.
func (e *BackpressureError) Unwrap() []error {
	if e.Full {
		return []error{ErrBackpressure, ErrDiskFull}
	}
	if e.Overdue {
		return []error{ErrBackpressure, ErrOverdue}
	}
	return []error{ErrBackpressure}
}

// FencedError says who took the chain and what stays here.
type FencedError struct {
	Chain  segment.Chain
	Term   segment.Term // of this owner
	Reason string
	Dir    string
	Left   int   // segments that the shared tier does not hold
	Bytes  int64 // in them

	automatic bool // the writer quarantines and rejoins without a restart
}

func (e *FencedError) Error() string {
	switch {
	case e.automatic && e.Left == 0:
		return fmt.Sprintf("chain %s: fenced in term %d: %s; all its rows are published, so no action is needed", e.Chain, e.Term, e.Reason)
	case e.automatic:
		return fmt.Sprintf("chain %s: fenced in term %d: %s; this writer will check %s (%d bytes) in %s, and no action is needed unless `strandline status` reports rows to salvage",
			e.Chain, e.Term, e.Reason, printable.Count(e.Left, "unpublished segment"), e.Bytes, e.Dir)
	}
	return fmt.Sprintf("chain %s: fenced in term %d: %s; it leaves %s (%d bytes) in %s: restart this writer to quarantine them, then run `strandline salvage`", e.Chain, e.Term, e.Reason, printable.Count(e.Left, "unpublished segment"), e.Bytes, e.Dir)
}

func (e *FencedError) Unwrap() error { return ErrFenced }

// ShardError is what opening or running one shard ended in.
type ShardError struct {
	Chain segment.Chain
	Dir   string
	Doing string
	Kind  error // one of the kinds above; nil if the cause says it all
	Err   error
	Next  string // what to do
}

func (e *ShardError) Error() string {
	s := fmt.Sprintf("chain %s (%s): %s", e.Chain, e.Dir, e.Doing)
	if e.Kind != nil {
		s += ": " + e.Kind.Error()
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	if e.Next != "" {
		s += "; " + e.Next
	}
	return s
}

// Unwrap lets errors.Is find the kind and the cause.
func (e *ShardError) Unwrap() []error {
	var out []error
	if e.Kind != nil {
		out = append(out, e.Kind)
	}
	if e.Err != nil {
		out = append(out, e.Err)
	}
	return out
}

// LeftError is what a Close could not get into the shared tier.
type LeftError struct {
	Chain    segment.Chain
	Dir      string
	Segments int
	Bytes    int64
	Cause    error
}

func (e *LeftError) Error() string {
	what := "segments"
	if e.Segments == 1 {
		what = "segment"
	}
	s := fmt.Sprintf("chain %s: rows stay unpublished in %s: %d %s, %d bytes (%v)", e.Chain, e.Dir, e.Segments, what, e.Bytes, e.Cause)
	if errors.Is(e.Cause, ErrFenced) {
		return s // which says what to do, and it is not this
	}
	return s + "; start the writer on this directory again"
}

// Unwrap lets errors.Is find the kind and the cause.
func (e *LeftError) Unwrap() []error { return []error{ErrUnpublished, e.Cause} }

// NotLocalError says from where on this directory has the chain's rows.
type NotLocalError struct {
	Chain segment.Chain
	First segment.Seq
}

func (e *NotLocalError) Error() string {
	return fmt.Sprintf("chain %s: local rows begin at seq %d; read earlier rows from the bucket", e.Chain, e.First)
}

func (e *NotLocalError) Unwrap() error { return ErrNotLocal }

// SequenceError says which sequence the shard expects of a producer next.
type SequenceError struct {
	Chain    segment.Chain
	Producer string
	Sequence uint64
	Expect   uint64
	// Others: the sequence was taken by other rows than those said with it now.
	Others bool
}

// Taken says that the sequence was used before; if not, sequences are missing.
func (e *SequenceError) Taken() bool { return e.Sequence < e.Expect }

func (e *SequenceError) Error() string {
	// Whoever numbers over all of its streams meets this at the second shard.
	const perShard = "sequences are per shard: a producer must number each shard's appends separately"
	if e.Others {
		return fmt.Sprintf("chain %s already has different rows from producer %q with sequence %d; nothing was appended: use a new producer for these rows (%s)",
			e.Chain, e.Producer, e.Sequence, perShard)
	}
	if e.Taken() {
		return fmt.Sprintf("chain %s has appends from producer %q up to sequence %d: %d was already used and its result is no longer stored; continue with %d (%s)",
			e.Chain, e.Producer, e.Expect-1, e.Sequence, e.Expect, perShard)
	}
	next := "a new producer name"
	if name := segment.ResumedProducer(e.Producer, e.Sequence); name != "" {
		next = fmt.Sprintf("the new producer name %q with sequence 1, which lets salvage recognise an earlier attempt", name)
	}
	// Salvage appends under its own producer, so the gap remains after it has restored the rows.
	return fmt.Sprintf("chain %s has appends from producer %q up to sequence %d, so there is a gap before %d; nothing was appended: "+
		"send this append again under %s. Do not resend acknowledged appends: "+
		"if a takeover or rebuild left them unpublished, strandline salvage restores them (%s)",
		e.Chain, e.Producer, e.Expect-1, e.Sequence, next, perShard)
}

func (e *SequenceError) Unwrap() error { return ErrSequence }

// EpochError: the epoch is ending, and its chains take no more rows. The same append
// may be made again on the next epoch's owner. It matches ErrBackpressure. Nothing was
// written.
type EpochError struct {
	Epoch      segment.Epoch
	State      catalog.TopologyState
	RetryAfter time.Duration
}

func (e *EpochError) Error() string {
	return fmt.Sprintf("epoch %d is %s and no longer accepts rows: retry in %v to append to the next epoch", e.Epoch, e.State, e.RetryAfter)
}

func (e *EpochError) Unwrap() error { return ErrBackpressure }

// QuarantineError says how much was set aside. It matches ErrQuarantine.
type QuarantineError struct {
	Dir   string
	Bytes int64
	Max   int64
}

func (e *QuarantineError) Error() string {
	return fmt.Sprintf("%d bytes are quarantined in %s, the limit is %d: append the rows again with `strandline salvage`, or delete them with `strandline quarantine rm`",
		e.Bytes, e.Dir, e.Max)
}

func (e *QuarantineError) Unwrap() error { return ErrQuarantine }
