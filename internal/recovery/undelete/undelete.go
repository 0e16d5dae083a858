package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/recovery/backup"
)

// The kinds of refusals.
var (
	ErrNotInSnapshot    = errors.New("not in the snapshot")
	ErrTargetInUse      = errors.New("the name is in use")
	ErrNothingToRestore = errors.New("nothing to restore")
	ErrPartition        = errors.New("the stream is a Kafka partition")
	ErrPurged           = errors.New("refused because of a purge")
	ErrErased           = errors.New("refused because of an erasure")
)

// Options describe one copy.
type Options struct {
	Backup *backup.Destination
	// Choice selects the snapshot. A run with the same AtText continues with the snapshot
	// of an interrupted one, although an age such as 2h selects a later snapshot by then.
	Choice backup.Choice
	// Name is the topic, stream or prefix in the snapshot, and As in the target. The default of As is Name.
	Name, As string
	// IncludePurged also copies rows that the deployment has purged, or that an erasure could not search.
	// Erased rows are still omitted, if it can be asked.
	IncludePurged bool
	// Report gets steps, warnings and progress, one at a time. A stream's progress counts rows as offsets.
	Report func(importer.Event)
	// Logger gets the errors of reads from the snapshot. It may be nil.
	Logger *slog.Logger
	// Tick is as in importer.Options.
	Tick time.Duration

	batchBytes int // of one append to a stream
}

// Result is a complete copy.
type Result struct {
	Name     string    `json:"name"`
	As       string    `json:"as"`
	Snapshot string    `json:"snapshot"`
	Time     time.Time `json:"time,omitzero"` // when the snapshot began; unknown once it is pruned
	// AlreadyRestored means that this run copied nothing. Partitions and Groups are then empty.
	AlreadyRestored bool `json:"already_restored"`
	// Doubts says why the copy may lack rows, or have deleted ones.
	Doubts []string `json:"doubts,omitempty"`

	Rows       int64 `json:"rows,omitempty"`        // of a stream or a prefix
	CopiedRows int64 `json:"copied_rows,omitempty"` // by this run

	Streams *PrefixResult `json:"streams,omitempty"` // nil except for a prefix

	// OffsetGap is how many offsets each partition of a topic skips before its new records.
	OffsetGap  int64       `json:"offset_gap,omitempty"`
	Partitions []Partition `json:"partitions,omitempty"`
	Groups     []string    `json:"groups,omitempty"` // whose offsets were restored
}

// Partition has restored records in [Start, End), and gives Next to the first new one.
type Partition struct {
	Partition int   `json:"partition"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	Next      int64 `json:"next"`
}

// job is one call of Topic, Stream or Prefix.
type job struct{ Options }

func newJob(o Options) *job {
	o.As, o.Logger = cmp.Or(o.As, o.Name), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.batchBytes = cmp.Or(o.batchBytes, defaultBatchBytes)
	return &job{o}
}

func (j *job) step(format string, args ...any) {
	j.Report(importer.Event{Kind: importer.Checking, Message: fmt.Sprintf(format, args...)})
}

func (j *job) warn(format string, args ...any) {
	j.Report(importer.Event{Kind: importer.Warning, Message: fmt.Sprintf(format, args...)})
}

func (j *job) result(e backup.Entry) *Result {
	return &Result{Name: j.Name, As: j.As, Snapshot: e.ID, Time: e.Began}
}

func (j *job) explain(ctx context.Context, kind string, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil && !errors.Is(err, ErrNotInSnapshot) {
		err = errors.New("interrupted; run the same command again to continue")
	}
	if errors.Is(err, backup.ErrPruned) {
		err = fmt.Errorf("%w\nIf the copy to %q had started, it is incomplete: delete that %s first, or choose another name with --as", err, j.As, kind)
	}
	return fmt.Errorf("restore %s %q: %w", kind, j.Name, err)
}

func describe(e backup.Entry) string {
	return fmt.Sprintf("%s (%s)", e.ID, e.Began.UTC().Format(time.RFC3339))
}
