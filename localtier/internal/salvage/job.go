package salvage

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Options are those of localtier.SalvageOptions, which documents them.
type Options struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Flush   func(ctx context.Context, shard segment.Shard) error
	Shards  uint32
	// Send appends one frame. It fails with condition.ErrMismatch if the owner's Guard refuses it.
	Send    func(ctx context.Context, stream string, rows []segment.Row, a Append) (Outcome, error)
	Confirm func(ctx context.Context) error
	FS      wal.FS

	IncludeDeleted, IncludeUnsearched, DryRun bool
}

// Append is the producer and the conditions with which a frame is sent.
type Append struct {
	Producer Producer
	Request  stranded.SalvageRequest
}

// Outcome is what became of a frame that was sent.
type Outcome int

// The outcomes of Options.Send.
const (
	Stored        Outcome = iota
	StoredEarlier         // by a run that crashed before it saved its progress
	Resent                // the log has another copy of the rows
)

// Result converts to localtier.SalvageResult, which documents it.
type Result struct {
	Rows                                              uint64
	Skipped                                           map[string]uint64
	Uncertain, Erased                                 []string
	Resent, Outdated, Uncommitted, Masked, Unsearched map[string]uint64
	Unchecked, Recreated, Undeleted                   []string
}

// Run appends a directory's rows again. Unless it is a dry run, the caller holds the directory's lock.
func Run(ctx context.Context, dir Directory, o Options) (Result, error) {
	j := &job{
		Options: o, dir: dir, topics: topicRules{cat: o.Catalog, classes: o.Classes},
		targets: map[string]*compactedTarget{}, stillDeleted: map[string]bool{},
	}
	if err := j.load(ctx); err != nil {
		return Result{}, err
	}
	err := j.run(ctx)
	j.countSkipped()
	if err != nil {
		return j.result, err
	}
	if err := j.findUncertain(ctx); err != nil {
		return j.result, err
	}
	if len(j.unsearched) > 0 {
		j.result.Unsearched = j.unsearched.counts()
		return j.result, ErrUnsearched
	}
	return j.result, nil
}

// job is one run.
type job struct {
	Options
	dir    Directory
	filter *deleteFilter // nil if no rows are left
	finder *resentFinder // likewise
	topics topicRules

	frames   uint64 // seen
	progress progress
	lists
	result Result

	// For compacted topics.
	targets      map[string]*compactedTarget // by stream
	own          map[ownAppend]segment.Seq   // the last row of each frame; nil until it is needed
	stillDeleted map[string]bool             // streams whose skipped rows IncludeDeleted could not append
}

// load reads what earlier runs have recorded, and where the log continued without the directory.
func (j *job) load(ctx context.Context) (err error) {
	if j.progress, err = readProgress(j.FS, j.dir.Path); err != nil {
		return err
	}
	if j.progress.Verdict != j.dir.Verdict {
		j.progress = progress{Verdict: j.dir.Verdict}
	}
	if err := j.lists.read(j.FS, j.dir.Path); err != nil {
		return err
	}
	if j.progress.Done { // sendRefused leaves its list
		clear(j.unsearched)
	}
	if len(j.dir.Left) == 0 {
		return nil
	}
	j.finder = &resentFinder{job: j, flushed: map[segment.Shard]bool{}}
	j.filter, err = newDeleteFilter(ctx, j.Catalog, j.Classes, j.dir.Chain, j.dir.Left)
	return err
}

func (j *job) countSkipped() {
	r := &j.result
	r.Skipped, r.Resent, r.Erased = j.skipped.counts(), j.resent.counts(), j.dir.Erased.covered(j.skipped)
	r.Outdated, r.Uncommitted, r.Masked = j.outdated.countsOrNil(), j.uncommitted.countsOrNil(), j.masked.countsOrNil()
}

func (j *job) findUncertain(ctx context.Context) error {
	if j.filter == nil {
		return nil
	}
	streams, err := j.filter.uncertain(ctx, j.skipped, j.dir.Left)
	if err != nil {
		return err
	}
	isErased := func(stream string) bool { return slices.Contains(j.result.Erased, stream) }
	j.result.Uncertain = slices.DeleteFunc(streams, isErased)
	return nil
}

func (j *job) run(ctx context.Context) error {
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

// sendNew sends a frame's live rows, unless an earlier run dealt with it.
func (j *job) sendNew(ctx context.Context, f *leftFrame) error {
	j.frames++
	if j.frames <= j.progress.Frames {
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
func (j *job) sendLive(ctx context.Context, f *leftFrame, as Producer, skip int) (deleted int, err error) {
	if j.dir.Erased.Has(&f.Batch) {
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
	o := Append{Producer: as}
	if guarded {
		if err := j.filter.warn(ctx, f.Stream, &stream, &j.result); err != nil {
			return 0, err
		}
		o.Request.Undeleted = &segment.Token{Epoch: j.filter.fork.Epoch, Term: f.of.Term, Seq: j.filter.fork.Seq}
	}
	if err = j.sendInOrder(ctx, f, f.Rows[deleted:], o); errors.Is(err, condition.ErrMismatch) {
		return len(f.Rows), nil
	}
	return deleted, err
}

func (j *job) skipIfResent(ctx context.Context, f *leftFrame) (bool, error) {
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
func (j *job) sendSkipped(ctx context.Context, f *leftFrame) error {
	span := j.skipped[f.Stream]
	first, last := max(f.First, span.First), min(f.Last(), span.Last)
	if first > last {
		return nil
	}
	if j.dir.Erased.Has(&f.Batch) {
		j.stillDeleted[f.Stream] = true
		return nil
	}
	if resent, err := j.skipIfResent(ctx, f); err != nil || resent {
		return err
	}
	return j.sendInOrder(ctx, f, f.Rows[first-f.First:last-f.First+1], Append{Producer: f.asDeleted()})
}

// sendOnce adds the origin of a whole append, so that the owner recognises other copies of it.
func (j *job) sendOnce(ctx context.Context, f *leftFrame, rows []segment.Row, o Append) error {
	origin, ok := j.finder.originOf(f)
	if !ok || len(rows) < len(f.Rows) {
		return j.send(ctx, f, rows, o)
	}
	o.Request.Origin = &origin
	err := j.send(ctx, f, rows, o)
	mayBeResent := origin.Unsent && errors.Is(err, condition.ErrMismatch)
	if !mayBeResent {
		return err
	}
	// The client has reached this sequence since the search, but perhaps with other rows.
	delete(j.finder.searched, f.Stream)
	resent, err := j.skipIfResent(ctx, f)
	if err != nil {
		return err
	}
	if resent {
		return nil
	}
	origin.Unsent = false
	return j.send(ctx, f, rows, o)
}

func (j *job) send(ctx context.Context, f *leftFrame, rows []segment.Row, o Append) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	outcome := Stored
	if !j.DryRun {
		if outcome, err = j.Send(ctx, f.Stream, rows, o); err != nil {
			return err
		}
	}
	switch outcome {
	case Stored:
		j.result.Rows += uint64(len(rows))
	case Resent:
		j.resent.add(f.Stream, f.First, len(rows))
	}
	return nil
}

// record saves how far the job has come.
func (j *job) record(ctx context.Context) error {
	if j.DryRun {
		return nil
	}
	if j.Confirm != nil {
		if err := j.Confirm(ctx); err != nil {
			return err
		}
	}
	// First, so that the progress never covers skipped rows that are not listed.
	if err := j.lists.store(j.FS, j.dir.Path); err != nil {
		return err
	}
	return j.progress.store(j.FS, j.dir.Path)
}
