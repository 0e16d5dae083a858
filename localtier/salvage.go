package localtier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// progressFile says how far a salvage came. It is a cache of what the shards know of
// the salvaging producer, kept because they forget producers in the end.
const progressFile = "salvage.json"

// progressEvery is how many frames may be asked for again after a crash. Each costs one
// answer from the shard's memory.
const progressEvery = 256

type salvageProgress struct {
	Verdict segment.UUID `json:"verdict"`
	Frames  uint64       `json:"frames"` // acknowledged, from the first on
	Done    bool         `json:"done"`
}

const salvagePrefix = "salvage/"

// isSalvage reports whether SalvageWith made the producer.
func isSalvage(p Producer) bool {
	id, ok := strings.CutPrefix(p.ID, salvagePrefix)
	return ok && uuid.Validate(id) == nil
}

// follows reports whether p is the append after last. Salvage skips the sequences of deleted rows.
func (p Producer) follows(last uint64) bool {
	return p.Sequence == last+1 || p.Sequence > last && isSalvage(p)
}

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
	result, err := salvage(ctx, q, o)
	if err != nil || o.DryRun {
		return result, err
	}
	if err := stranded.ForgetQuarantined(ctx, o.Catalog, q.Dir); err != nil {
		return result, err
	}
	return result, stranded.Resolve(ctx, o.Catalog, q.Chain, q.Writer)
}

func salvage(ctx context.Context, q Quarantine, o SalvageOptions) (_ SalvageResult, err error) {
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
	job := salvageJob{SalvageOptions: o, dir: q.Dir, left: v.Left, erased: v.Erased, topics: salvageTopics{cat: o.Catalog, classes: o.Classes}, targets: map[string]*compactedTarget{}, stillDeleted: map[string]bool{}}
	if job.progress, err = readProgress(o.FS, q.Dir); err != nil {
		return SalvageResult{}, err
	}
	if job.progress.Verdict != v.ID {
		job.progress = salvageProgress{Verdict: v.ID}
	}
	if job.skipped, err = readSkipped(o.FS, filepath.Join(q.Dir, skippedFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.resent, err = readSkipped(o.FS, filepath.Join(q.Dir, resentFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.outdated, err = readSkipped(o.FS, filepath.Join(q.Dir, outdatedFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.uncommitted, err = readSkipped(o.FS, filepath.Join(q.Dir, uncommittedFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.masked, err = readSkipped(o.FS, filepath.Join(q.Dir, maskedFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.unsearched, err = readSkipped(o.FS, filepath.Join(q.Dir, unsearchedFile)); err != nil {
		return SalvageResult{}, err
	}
	if job.progress.Done { // sendRefused leaves its list
		clear(job.unsearched)
	}
	if len(v.Left) > 0 {
		if job.filter, err = newSalvageFilter(ctx, o.Catalog, o.Classes, q.Chain, v.Left); err != nil {
			return SalvageResult{}, err
		}
		job.finder = &resentFinder{job: &job, flushed: map[segment.Shard]bool{}}
	}
	err = job.run(ctx)
	job.result.Skipped, job.result.Resent = job.skipped.counts(), job.resent.counts()
	if len(job.outdated) > 0 {
		job.result.Outdated = job.outdated.counts()
	}
	if len(job.uncommitted) > 0 {
		job.result.Uncommitted = job.uncommitted.counts()
	}
	if len(job.masked) > 0 {
		job.result.Masked = job.masked.counts()
	}
	if err == nil && job.filter != nil {
		job.result.Uncertain, err = job.filter.uncertain(ctx, job.skipped, v.Left)
	}
	job.result.Erased = v.Erased.covered(job.skipped)
	job.result.Uncertain = slices.DeleteFunc(job.result.Uncertain, func(stream string) bool { return slices.Contains(job.result.Erased, stream) })
	if err != nil {
		return job.result, err
	}
	if len(job.unsearched) > 0 {
		job.result.Unsearched = job.unsearched.counts()
		return job.result, ErrUnsearched
	}
	return job.result, nil
}

// salvageJob is one run.
type salvageJob struct {
	SalvageOptions
	dir    string
	left   []leftOver
	erased erasedRows
	filter *salvageFilter // nil if no rows are left
	finder *resentFinder  // likewise

	frames   uint64 // seen
	progress salvageProgress
	skipped  skippedRows
	resent   skippedRows
	outdated skippedRows
	masked   skippedRows
	result   SalvageResult

	topics      salvageTopics
	uncommitted skippedRows
	unsearched  skippedRows

	// For compacted topics.
	targets      map[string]*compactedTarget // by stream
	own          map[ownAppend]segment.Seq   // the last row of each frame; nil until it is needed
	stillDeleted map[string]bool             // streams whose skipped rows IncludeDeleted could not append
}

// leftFrame is the part of a frame that the chain does not have.
type leftFrame struct {
	segment.Batch
	of leftOver
	// ordinal counts the segment's frames that go to the same shard, from 1.
	ordinal uint64
	// digest is the last one before the frame. It is the frame's own if First is the same.
	digest segment.RowsDigest
	// request is the name of the request whose entry the frame shared, if it did.
	request string
}

// newLeftFrame describes a batch that shared its request's entry as if it had its own, which its retry may have.
func newLeftFrame(b segment.Batch, of leftOver, ordinal uint64, digest segment.RowsDigest) *leftFrame {
	f := &leftFrame{Batch: b, of: of, ordinal: ordinal, digest: digest, request: namespace.RequestOf(b.Producer)}
	if f.request != "" {
		f.Producer, f.digest = namespace.WithoutRequest(b.Producer), segment.RowsDigest{}
	}
	return f
}

// asLive is the producer that sends the frame.
func (f *leftFrame) asLive() Producer {
	return Producer{ID: salvagePrefix + f.of.UUID.String(), Sequence: f.ordinal}
}

// asDeleted is the producer that sends the rows that an earlier run skipped.
func (f *leftFrame) asDeleted() Producer {
	return Producer{ID: salvagePrefix + uuid.NewSHA1(f.of.UUID, []byte("deleted")).String(), Sequence: f.ordinal}
}

func (j *salvageJob) run(ctx context.Context) error {
	if j.IncludeDeleted && len(j.skipped) > 0 {
		if err := j.eachFrame(ctx, j.sendSkipped); err != nil {
			return err
		}
		maps.DeleteFunc(j.skipped, func(stream string, _ skippedSpan) bool { return !j.stillDeleted[stream] })
		if err := j.record(ctx); err != nil {
			return err
		}
	}
	if j.progress.Done {
		return nil
	}
	if err := j.eachFrame(ctx, j.sendNew); err != nil {
		return errors.Join(err, j.record(ctx))
	}
	if j.IncludeUnsearched && len(j.unsearched) > 0 {
		if err := j.sendRefused(ctx); err != nil {
			return err
		}
	}
	j.progress.Done = len(j.unsearched) == 0
	return j.record(ctx)
}

func (j *salvageJob) eachFrame(ctx context.Context, visit func(context.Context, *leftFrame) error) error {
	for _, l := range j.left {
		if err := j.segment(ctx, l, visit); err != nil {
			return err
		}
	}
	return nil
}

// segment visits the frames of one segment that the chain does not have.
func (j *salvageJob) segment(ctx context.Context, l leftOver, visit func(context.Context, *leftFrame) error) (err error) {
	path := filepath.Join(j.dir, segment.FileName(l.ID))
	f, err := j.FS.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sc, err := segment.NewScanner(f, l.Bytes)
	if err != nil {
		return segment.InFile(err, path, l.ID)
	}
	if sc.UUID() != l.UUID {
		return &segment.CorruptionError{File: path, Segment: l.ID, UUID: sc.UUID(), Reason: fmt.Sprintf("the verdict is about segment %s", l.UUID)}
	}
	ordinals := make(map[segment.Shard]uint64)
	var digest segment.RowsDigest
	for {
		frame, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return segment.InFile(err, path, l.ID)
		}
		if frame.Kind == segment.KindDigest {
			if digest, err = segment.DecodeDigest(frame.Payload); err != nil {
				return segment.InFile(err, path, l.ID)
			}
		}
		if frame.Kind != segment.KindBatch {
			continue // consumers and producers are the chain's, and went on without it
		}
		b, err := segment.DecodeBatch(frame.Payload)
		if err != nil {
			return segment.InFile(err, path, l.ID)
		}
		if isReserved(b.Stream) {
			continue // a system record: what it records went another way
		}
		if isImported(b.Stream, b.Producer) {
			continue // only the importer can store these rows at their offsets
		}
		// Counted whoever has it: another copy's verdict may leave more of the segment.
		shard := segment.ShardOf(b.Stream, j.Shards)
		if ordinals[shard]++; b.Last() < l.Base {
			continue
		}
		if b.First < l.Base {
			b.Rows, b.First = b.Rows[l.Base-b.First:], l.Base // a trim can end inside a frame
		}
		if err := visit(ctx, newLeftFrame(b, l, ordinals[shard], digest)); err != nil {
			return fmt.Errorf("salvage rows %d to %d of stream %q: %w", b.First, b.Last(), b.Stream, err)
		}
	}
}

// sendNew sends a frame's live rows, unless an earlier run dealt with it.
func (j *salvageJob) sendNew(ctx context.Context, f *leftFrame) error {
	if j.frames++; j.frames <= j.progress.Frames {
		if max(j.skipped[f.Stream].Last, j.unsearched[f.Stream].Last) < f.Last() {
			j.filter.noteSent(f.Stream)
		}
		return nil
	}
	deleted, err := j.sendLive(ctx, f, f.asLive(), 0)
	if err != nil {
		return err
	}
	j.skipped.add(f.Stream, f.First, deleted)
	j.progress.Frames = j.frames
	if j.frames%progressEvery == 0 {
		return j.record(ctx)
	}
	return nil
}

// sendLive sends the rows of a frame that are neither deleted nor resent, after its first skip rows.
func (j *salvageJob) sendLive(ctx context.Context, f *leftFrame, as Producer, skip int) (deleted int, err error) {
	if j.erased.has(&f.Batch) {
		return len(f.Rows), nil
	}
	var stream catalog.Stream
	guarded := !j.IncludeDeleted
	if guarded {
		if stream, deleted, err = j.filter.check(ctx, f); err != nil || deleted == len(f.Rows) {
			return deleted, err
		}
	}
	deleted = max(deleted, skip)
	if resent, err := j.skipIfResent(ctx, f); err != nil || resent {
		return skip, err
	}
	o := salvageAppend{Producer: as}
	if guarded {
		if err := j.filter.warn(ctx, f.Stream, &stream, &j.result); err != nil {
			return 0, err
		}
		o.request.Undeleted = &segment.Token{Epoch: j.filter.fork.Epoch, Term: f.of.Term, Seq: j.filter.fork.Seq}
	}
	if err = j.sendInOrder(ctx, f, f.Rows[deleted:], o); errors.Is(err, ErrCondition) {
		return len(f.Rows), nil
	}
	return deleted, err
}

func (j *salvageJob) skipIfResent(ctx context.Context, f *leftFrame) (bool, error) {
	if j.filter.recovered.has(f) {
		j.resent.add(f.Stream, f.First, len(f.Rows))
		return true, nil
	}
	resent, err := j.finder.has(ctx, f)
	if resent {
		j.resent.add(f.Stream, f.First, len(f.Rows))
	}
	return resent, err
}

// sendSkipped uses a producer of its own, because the usual one has passed these sequences.
func (j *salvageJob) sendSkipped(ctx context.Context, f *leftFrame) error {
	span := j.skipped[f.Stream]
	first, last := max(f.First, span.First), min(f.Last(), span.Last)
	if first > last {
		return nil
	}
	if j.erased.has(&f.Batch) {
		j.stillDeleted[f.Stream] = true
		return nil
	}
	if resent, err := j.skipIfResent(ctx, f); err != nil || resent {
		return err
	}
	return j.sendInOrder(ctx, f, f.Rows[first-f.First:last-f.First+1], salvageAppend{Producer: f.asDeleted()})
}

// sendOnce adds the origin of a whole append, so that the owner recognises other copies of it.
func (j *salvageJob) sendOnce(ctx context.Context, f *leftFrame, rows []segment.Row, o salvageAppend) error {
	from, ok := j.finder.originOf(f)
	if !ok || len(rows) < len(f.Rows) {
		return j.send(ctx, f, rows, o)
	}
	for o.request.Origin = &from; ; from.Unsent = false {
		if err := j.send(ctx, f, rows, o); !from.Unsent || !errors.Is(err, ErrCondition) {
			return err
		}
		delete(j.finder.searched, f.Stream)
		if resent, err := j.skipIfResent(ctx, f); err != nil || resent {
			return err
		}
	}
}

func (j *salvageJob) send(ctx context.Context, f *leftFrame, rows []segment.Row, o salvageAppend) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	p := o.Producer
	var res Result
	if !j.DryRun {
		res, err = j.Send(ctx, f.Stream, rows, o.options())
	}
	var seq *SequenceError
	switch {
	case errors.As(err, &seq) && seq.Taken() && p.Sequence+1 != seq.Expect:
		// A run before this one got it in, and was cut before it could say so. The producer's
		// last sequence is refused only if its rows differ, which is an error.
	case err != nil:
		return err
	case res.Repeated:
		j.resent.add(f.Stream, f.First, len(rows))
	default:
		j.result.Rows += uint64(len(rows))
	}
	return nil
}

func (j *salvageJob) record(ctx context.Context) error {
	if j.DryRun {
		return nil
	}
	if j.Confirm != nil {
		if err := j.Confirm(ctx); err != nil {
			return err
		}
	}
	// First, so that the progress never covers skipped rows that are not listed.
	if err := j.skipped.store(j.FS, filepath.Join(j.dir, skippedFile)); err != nil {
		return err
	}
	if err := j.resent.store(j.FS, filepath.Join(j.dir, resentFile)); err != nil {
		return err
	}
	if len(j.outdated) > 0 {
		if err := j.outdated.store(j.FS, filepath.Join(j.dir, outdatedFile)); err != nil {
			return err
		}
	}
	if len(j.uncommitted) > 0 {
		if err := j.uncommitted.store(j.FS, filepath.Join(j.dir, uncommittedFile)); err != nil {
			return err
		}
	}
	if len(j.masked) > 0 {
		if err := j.masked.store(j.FS, filepath.Join(j.dir, maskedFile)); err != nil {
			return err
		}
	}
	if len(j.unsearched) > 0 {
		if err := j.storeUnsearched(); err != nil {
			return err
		}
	}
	b, err := json.Marshal(j.progress)
	if err != nil {
		return err
	}
	return wal.ReplaceFile(j.FS, filepath.Join(j.dir, progressFile), b)
}

// maxProgress bounds the progress file.
const maxProgress = 4 << 10

// readProgress is zero while there is none.
func readProgress(fsys wal.FS, dir string) (p salvageProgress, err error) {
	path := filepath.Join(dir, progressFile)
	b, err := wal.ReadFile(fsys, path, maxProgress)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal(b, &p); err != nil {
		// Not taken for "nothing was sent": shards forget producers.
		return p, &segment.CorruptionError{File: path, Reason: err.Error()}
	}
	return p, nil
}
