package localtier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErrUnsearched means that salvage has left out rows that an erasure could not search; see SalvageResult.Unsearched.
var ErrUnsearched = salvage.ErrUnsearched

// SalvageOptions are the options of SalvageWith.
type SalvageOptions struct {
	Catalog catalog.Catalog
	// Classes are the buckets, as in Options. They are searched for appends that clients have resent.
	Classes objstore.Classes
	// Flush publishes the rows that a shard of the open epoch has accepted, as its owner's Writer.Flush
	// does. It is called at most once per shard, before that search.
	Flush func(ctx context.Context, shard segment.Shard) error
	// Shards is the shard count of the open epoch.
	Shards uint32
	// Send is Writer.AppendWith, or a client of it. It must pass on the options, and return a
	// *SequenceError and ErrCondition as such. Of its Result, only Repeated is used.
	Send func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error)
	// Confirm is for a Send that returns before its rows are in the bucket. It returns once they all
	// are, and is called before progress is saved. It may be nil.
	Confirm func(ctx context.Context) error
	// IncludeDeleted appends the rows that would be skipped, and those that earlier runs skipped.
	IncludeDeleted bool
	// IncludeUnsearched appends the rows that an erasure could not search, also those that earlier runs refused.
	IncludeUnsearched bool
	// DryRun changes nothing, and calls neither Send nor Flush. So it finds only resent rows that are published.
	DryRun bool
	FS     wal.FS // nil: the operating system's
}

// SalvageResult is what SalvageWith did or, in a dry run, would do.
type SalvageResult struct {
	Rows uint64
	// Skipped counts, by stream, the deleted rows that this and earlier runs left out.
	Skipped map[string]uint64
	// Uncertain lists, in order, the streams in Skipped that may never have been deleted: a
	// forgotten stream was, and it may have had another name, or lost slots hide which rows a trim meant.
	Uncertain []string
	// Erased lists, in order, the streams in Skipped whose skipped rows have all been erased from the
	// disk. IncludeDeleted does not append them, and Uncertain leaves them out.
	Erased []string
	// Resent counts, like Skipped, the rows left out because a client's retry, another
	// salvage or a later rebuild has stored them.
	Resent map[string]uint64
	// Outdated counts, like Skipped, the rows left out of a compacted topic because they have no key or
	// their partition has changed since. IncludeDeleted does not append them.
	Outdated map[string]uint64
	// Uncommitted counts, like Skipped, the rows of Kafka transactions whose commit is not proven.
	// IncludeDeleted does not append them.
	Uncommitted map[string]uint64
	// Masked counts, like Skipped, the rows that strandline erase had removed from the log before their
	// slot was lost. IncludeDeleted does not append them.
	Masked map[string]uint64
	// Unsearched counts, like Skipped, the rows that were already on this disk when an erasure searched
	// their stream. While there are any, the salvage is unfinished and returns ErrUnsearched.
	Unsearched map[string]uint64
	// Unchecked lists the streams whose search for resent rows met a missing or corrupt object.
	// Their rows are appended, and may be stored twice.
	Unchecked []string
	// Recreated lists the streams that were empty before the quarantined rows and were started
	// again after the takeover. Two appends with IfLast "none" may both have succeeded.
	Recreated []string
	// Undeleted lists the deleted streams that get rows, because the deletion came before them.
	Undeleted []string
}

// SalvageWith appends the rows of a quarantined directory again, in their order, with new seqs
// and the same time, transaction and payload. It skips the rows of streams that were deleted, or
// trimmed past them, after they were written, and an append that the log has with the same producer,
// sequence and rows. Once it has finished, strandline status no longer reports the failover.
// The directory stays until RemoveQuarantine.
//
// It may be run again after any error or crash, also on a copy of the directory, and stores no row
// twice. It sends one frame at a time as the producer "salvage/<UUID of the segment>". A frame's
// sequence is its ordinal among those of the segment that go to the same shard.
//
// BUG: up to 256 frames may be stored twice if the shard has forgotten the producer, or if the
// epoch ended between a crash and the next run. So may rows that were never acknowledged, if
// their client has appended them again without a producer.
//
// It returns ErrUnjudged until a writer has started on the directory, and wal.ErrLocked while
// another salvage runs.
func SalvageWith(ctx context.Context, q Quarantine, o SalvageOptions) (SalvageResult, error) {
	if o.Catalog == nil || o.Classes == nil || o.Shards == 0 || (o.Send == nil || o.Flush == nil) && !o.DryRun {
		return SalvageResult{}, fmt.Errorf("%w: SalvageOptions needs Catalog, Classes, Shards, Send and Flush", ErrInvalid)
	}
	if o.FS == nil {
		o.FS = wal.OSFS(false)
	}
	result, err := runSalvage(ctx, q, o)
	if err != nil || o.DryRun {
		return result, err
	}
	if err := stranded.ForgetQuarantined(ctx, o.Catalog, q.Dir); err != nil {
		return result, err
	}
	return result, stranded.Resolve(ctx, o.Catalog, q.Chain, q.Writer)
}

func runSalvage(ctx context.Context, q Quarantine, o SalvageOptions) (_ SalvageResult, err error) {
	if !o.DryRun {
		lock, lockErr := lockAside(o.FS, q.Dir)
		if lockErr != nil {
			return SalvageResult{}, lockErr
		}
		defer func() { err = errors.Join(err, lock.Close()) }()
	}
	v, err := readVerdict(o.FS, q.Dir)
	if err != nil {
		return SalvageResult{}, err
	}
	if v == nil {
		return SalvageResult{}, fmt.Errorf("salvage %s: %w: start a writer on %s to determine which rows are missing from the log", q.Dir, ErrUnjudged, filepath.Dir(filepath.Dir(q.Dir)))
	}
	result, err := salvage.Run(ctx, v.directory(q), salvage.Options{
		Catalog: o.Catalog, Classes: o.Classes, Flush: o.Flush, Shards: o.Shards, Send: o.send, Confirm: o.Confirm, FS: o.FS,
		IncludeDeleted: o.IncludeDeleted, IncludeUnsearched: o.IncludeUnsearched, DryRun: o.DryRun,
	})
	return SalvageResult(result), err
}

// directory describes to salvage the directory that the verdict is about.
func (v *verdict) directory(q Quarantine) salvage.Directory {
	return salvage.Directory{Path: q.Dir, Chain: q.Chain, Verdict: v.ID, Left: v.Left, Erased: v.Erased}
}

// send makes a salvaged frame an ordinary append. The owner's salvage.Guard parses its conditions from IfLast.
func (o SalvageOptions) send(ctx context.Context, stream string, rows []segment.Row, a salvage.Append) (salvage.Outcome, error) {
	res, err := o.Send(ctx, stream, rows, AppendOptions{
		Ack: AckShared, Producer: Producer(a.Producer), ExactTimes: true,
		IfLast: a.Request.String(), ReportRepeat: a.Request.Origin != nil,
	})
	refusal, refused := errors.AsType[*SequenceError](err)
	// The producer's last sequence is refused only if its rows differ, which is an error.
	storedEarlier := refused && refusal.Taken() && a.Producer.Sequence+1 != refusal.Expect
	switch {
	case storedEarlier:
		return salvage.StoredEarlier, nil
	case err != nil:
		return 0, err
	case res.Repeated:
		return salvage.Resent, nil
	}
	return salvage.Stored, nil
}
