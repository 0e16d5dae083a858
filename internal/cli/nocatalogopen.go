package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
)

// exitBrokenPipe is what a shell reports for a process that SIGPIPE ended.
const exitBrokenPipe = 128 + int(syscall.SIGPIPE)

// openIndex indexes the bucket or the backup, and reports the moment.
func (a *app) openIndex(ctx context.Context, b *backendFlags) (*tier, error) {
	defer a.limitBatchMemory()()
	choice, err := a.snapshotChoice(&snapshotFlags{at: b.source.at})
	if err != nil {
		return nil, err
	}
	log, err := a.loggerFrom(slog.LevelWarn)
	if err != nil {
		return nil, err
	}
	// SIGPIPE, as in "cat | head", would leave the temporary catalog behind. See closing.
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	where := bucketindex.Location{Config: b.bucketsOnly(), Backup: b.source.backup, Choice: choice}
	x, err := bucketindex.Open(ctx, where, bucketindex.Options{
		Filter: b.source.only, IncludeUnsearched: b.source.includeUnsearched, Progress: indexProgress(a.err), Logger: log,
	})
	if err != nil {
		signal.Stop(brokenPipe)
		return nil, err
	}
	x.OnClose(func() error {
		signal.Stop(brokenPipe)
		return nil
	})
	a.asOf = x.CompleteAsOf.Format(snapshotTimeLayout)
	a.printMoment(x.Snapshot)
	if !a.json && x.CompleteAsOf.Before(x.AsOf) {
		fmt.Fprintln(a.err, onlyMirroredText)
	}
	a.hint.fromCatalog(ctx, x.Direct)
	return &tier{Node: x.Node, index: x}, nil
}

func (b *backendFlags) bucketsOnly() node.Config { return node.Config{Dir: b.dir, Stores: b.stores} }

// onlyMirroredText follows a moment that precedes the listing of the bucket.
const onlyMirroredText = "Later rows are included only if their writers had uploaded them from the mirror."

// printMoment uses standard error even for JSON, because standard output has only rows.
func (a *app) printMoment(snapshotID string) {
	switch {
	case a.json:
		_ = json.NewEncoder(a.err).Encode(struct { // a closed standard error does not stop a read
			AsOf     string `json:"as_of"`
			Snapshot string `json:"snapshot,omitempty"`
		}{a.asOf, snapshotID})
	case snapshotID != "":
		fmt.Fprintf(a.err, "Reading snapshot %s, complete as of %s.\n", snapshotID, a.asOf)
	default:
		fmt.Fprintf(a.err, "Reading the bucket without its catalog, complete as of %s.\n", a.asOf)
	}
}

// indexProgress prints a line every two seconds, so a small bucket gets none.
func indexProgress(w io.Writer) func(step string, done, total int) {
	var current string
	var stepBegan time.Time
	due := time.Now().Add(time.Second)
	return func(step string, done, total int) {
		now := time.Now()
		if step != current {
			current, stepBegan = step, now
		}
		if now.Before(due) && step != bucketindex.StepRestart {
			return
		}
		due = now.Add(2 * time.Second)
		line := "Indexing: " + strings.ToLower(step)
		if done > 0 {
			line += ", " + countText(int64(done))
		}
		if done > 0 && total > 0 {
			left := now.Sub(stepBegan) / time.Duration(done) * time.Duration(total-done)
			line += fmt.Sprintf(" of %s, about %s left in this step", countText(int64(total)), max(left.Round(time.Second), time.Second))
		}
		fmt.Fprintln(w, line)
	}
}
