package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// StopWait is how long a rebuild waits for old auditors: 10 seconds in which one of the
	// first release may still start a delete, and the rest for requests in flight.
	StopWait = 25 * time.Second

	defaultConcurrency = 64
	// scanAttempts bounds how often the scan restarts because an auditor deleted a listed object.
	scanAttempts = 5
)

// ErrSuperseded means that another rebuild started after this one.
var ErrSuperseded = errors.New("another rebuild has started on this bucket; let it finish")

// Options are the dependencies of a rebuild.
type Options struct {
	Classes objstore.Classes
	// Previous is the catalog being replaced, or nil. It is read, before Create is called, for
	// what the bucket does not record. Its only change is that its mirror is drained.
	Previous catalog.Catalog
	// DrainPrevious drains that mirror if Previous is read-only. It may be nil.
	DrainPrevious func(context.Context) error
	// CanMirror means that the new catalog is PostgreSQL, so a lost one may have had a mirror.
	CanMirror bool
	// Create returns an empty catalog that is a catalog.Loader. The caller closes it.
	Create func(context.Context) (catalog.Catalog, error)
	Now    func() time.Time
	NewID  func() segment.UUID
	// Wait sleeps. If it is nil, the old processes are assumed to have stopped.
	Wait func(context.Context, time.Duration) error
	// Probes, together with Wait, makes the rebuild refuse a running deployment instead of stopping it.
	Probes *Probes
	// Concurrency limits the requests in flight (default 64). With 1 their order is fixed.
	Concurrency int
	// DryRun only reads the buckets and reports.
	DryRun bool
	// OnlyRows makes a dry run skip the transactions, which can take many reads.
	OnlyRows bool
	// ForReading fills a catalog for reading a snapshot of the buckets, and writes nothing to them. Shards and
	// undecided transactions stay open, so tokens and offsets are those of the deployment. Previous is ignored.
	ForReading bool
	// Scratch means that Classes are a private view, so a failure affects no deployment.
	Scratch bool
	// IgnorePossibleLoss leaves streams readable that are not known to have had the missing rows.
	IgnorePossibleLoss bool
	// AcceptMarkedLosses reports the rows that an earlier rebuild marked as lost in Accepted instead of Missing.
	AcceptMarkedLosses bool
	// PrimaryLost lets a replica take the place of a primary bucket that is not given.
	PrimaryLost bool
	// FetchTail, if set, replaces objread.Footer in the scan. It may omit the bytes of chunks that are valid.
	FetchTail func(context.Context, *objstore.Store, objread.Object) (objread.Tail, error)
	// Progress is called often, by one goroutine at a time. total is 0 if unknown. It may be nil.
	Progress func(step string, done, total int)
}

// run is one rebuild.
type run struct {
	Options
	buckets         []*bucket // the first standard bucket comes first
	deployment      segment.UUID
	generation      uint32
	unfinishedFrom  uint32 // see firstGeneration
	mark            witness.Mark
	lastEntry       witness.Entry            // the newest linked entry of the journal, by the witness
	previousCurrent bool                     // Previous had lost no commits
	exported        map[string][]byte        // journal records from Previous
	notes           []string                 // about the buckets and Previous
	promoted        map[segment.Class]string // a note for each class whose primary bucket is lost
	marked          bool                     // a bucket is marked as rebuilding
	fromBackup      bool                     // the bucket has RestoreKey
	restoreEpoch    segment.Epoch            // the epoch that a restore opens, or 0
	mirror          previousMirror
	created         catalog.Catalog               // set by load
	attempt         int                           // of the scan, from 1
	survivors       map[segment.Chain][]savedHole // see findSurvivors

	mu sync.Mutex // guards contents and Progress during concurrent steps
	*contents
}

// Run rebuilds the catalog. Missing rows are not an error: see Report.Incomplete.
func Run(ctx context.Context, o Options) (*Report, error) {
	o.Concurrency = cmp.Or(o.Concurrency, defaultConcurrency)
	r := &run{Options: o, promoted: map[segment.Class]string{}, survivors: map[segment.Chain][]savedHole{}}
	steps := []func(context.Context) error{r.readStamps, r.checkPrimaries, r.closeMirror, r.readPrevious, r.reconstruct, r.reportMirror}
	if o.ForReading {
		r.Previous = nil
		steps = []func(context.Context) error{r.readStamps, r.checkPrimaries, r.reconstruct, r.loadForReading}
	} else if !o.DryRun {
		steps = []func(context.Context) error{
			r.readStamps, r.checkPrimaries, r.refuseLive, r.stopOldProcesses,
			r.closeMirror, r.readPrevious, r.reconstruct, r.reportMirror, r.load, r.applyAckDefault, r.finishStamps,
		}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			if r.marked && !r.Scratch && !errors.Is(err, ErrSuperseded) {
				err = fmt.Errorf("%w; the bucket is marked as rebuilding, so the deployment is down until a rebuild finishes", err)
			}
			return nil, err
		}
	}
	return r.finishReport(), nil
}

func (r *run) writesBuckets() bool { return !r.DryRun && !r.ForReading }

// reconstruct derives the catalog's contents in memory.
func (r *run) reconstruct(ctx context.Context) error {
	for r.attempt = 1; ; r.attempt++ {
		r.contents = newContents()
		var err error
		for _, step := range []func(context.Context) error{r.list, r.readRecords, r.checkGaps, r.readFooters, r.findEpochs, r.closeChains, r.deleteForgotten, r.applyLaterErasures, r.coverStreams} {
			if err = step(ctx); err != nil {
				break
			}
		}
		if err == nil {
			err = r.judge(ctx)
		}
		changed := errors.Is(err, errVanished) || errors.Is(err, errUnlisted) || err == nil && r.report.Incomplete() && (r.findSurvivors() || r.vanished)
		if !changed || r.attempt == scanAttempts {
			return err
		}
	}
}

// judge finds the losses of a scan. It returns errUnlisted if the bucket has objects that may undo some.
func (r *run) judge(ctx context.Context) error {
	r.verify()
	r.gatherEvidence()
	found, err := r.findOmitted(ctx)
	if err != nil {
		return err
	}
	// A running deployment always has newer objects, so a dry run ends with the losses of its last scan.
	if lastDryRun := r.DryRun && r.attempt == scanAttempts; found && !lastDryRun {
		return errUnlisted
	}
	if r.OnlyRows {
		return nil
	}
	err = r.restoreTransactions(ctx)
	r.noteOldCopies()
	return err
}

var errUnlisted = fmt.Errorf("%w: the listings keep lacking objects that exist; stop all processes, and run it again; if none ran, %s", objstore.ErrConflict, objcopy.OmittedAdvice)

var errVanished = fmt.Errorf("%w: an object was deleted during the rebuild; stop the auditors and run it again", objstore.ErrConflict)

func (r *run) progress(step string, done, total int) {
	if r.Progress != nil {
		r.Progress(step, done, total)
	}
}

// each calls do for every item, at most limit at a time, and stops at the first error.
func each[T any](ctx context.Context, limit int, items []T, do func(context.Context, T) error) error {
	err := objcopy.Each(ctx, limit, slices.Values(items), do)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return errors.Join(err, cause)
	}
	return err
}
