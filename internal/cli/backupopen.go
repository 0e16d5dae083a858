package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
)

// withBackup opens the backup at a URL for the duration of use.
func (a *app) withBackup(ctx context.Context, url string, mode node.Mode, use func(*backup.Destination) error) (err error) {
	defer a.limitBatchMemory()()
	d, err := backup.OpenURL(ctx, url, nil, mode)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Store.Close()) }()
	err = use(d)
	_, hasCode := errors.AsType[*exitError](err)
	damaged := errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrUnverified)
	if damaged && !hasCode {
		return &exitError{code: exitDamage, err: err}
	}
	return err
}

// backupWork prints the steps of a command, and the time left in a long one.
func (a *app) backupWork() backup.Work {
	return backup.Work{
		Progress: stepPrinter(a.err),
		Meter:    objcopy.NewMeter(time.Now, func(p objcopy.Progress) { fmt.Fprintf(a.err, "  %s\n", p) }),
	}
}

// snapshotFlags select a snapshot.
type snapshotFlags struct{ at, id string }

func (f *snapshotFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.at, "at", "", "use the newest snapshot that had finished by this time, such as 2026-05-01T12:00:00Z, or 2h for two hours ago (default: the newest)")
	flags.StringVar(&f.id, "snapshot", "", "use the snapshot with this ID from strandline backup list")
}

func (a *app) snapshotChoice(f *snapshotFlags) (backup.Choice, error) {
	if f.at != "" && f.id != "" {
		return backup.Choice{}, usage("--at and --snapshot both select a snapshot; pass only one")
	}
	at, err := a.moment("--at", f.at)
	return backup.Choice{At: at, AtText: f.at, ID: f.id}, err
}

const snapshotTimeLayout = "2006-01-02T15:04:05.000Z"

// momentText names a snapshot and its time.
func momentText(m backup.Moment) string {
	return fmt.Sprintf("snapshot %s, finished at %s", m.ID, finishedText(m.Finished))
}

// completenessText is a line about the rows that a snapshot may lack, or "" if it has all from before it began.
func completenessText(m backup.Moment) string {
	if !m.MayLackMirroredRows() {
		return ""
	}
	return fmt.Sprintf("The snapshot is complete as of %s. %s\n", m.CompleteAsOf.Format(snapshotTimeLayout), onlyMirroredText)
}

// finishedText rounds up, so that the text selects the same snapshot as a value of --at.
func finishedText(t time.Time) string {
	return t.Add(time.Millisecond - 1).UTC().Format(snapshotTimeLayout)
}
