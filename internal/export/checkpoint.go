package export

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

const partPrefix = "part-"

// checkpoint is the progress of one part.
type checkpoint struct {
	Export string `json:"export"` // the binding's ID
	Part   int    `json:"part"`
	// Nonce gives each version its own ETag.
	Nonce string `json:"nonce"`
	// Files, Rows and Cursor describe the confirmed files.
	Files   int64           `json:"files"`
	Rows    int64           `json:"rows"`
	Cursor  json.RawMessage `json:"cursor,omitempty"`
	Pending *pendingFile    `json:"pending,omitempty"`
}

// pendingFile is the next file. It is committed, and may or may not be published.
type pendingFile struct {
	staged
	streamList
	Rows   int64           `json:"rows"`
	Cursor json.RawMessage `json:"cursor"`
	// ErrorRows counts the rows that did not decode or fit.
	ErrorRows int64 `json:"error_rows,omitempty"`
	// PartsLost records errPartsLost, which the store no longer shows once the upload is deleted.
	PartsLost bool `json:"parts_lost,omitempty"`
}

func (p *pendingFile) valid() bool {
	return p.ID != "" && p.Size > 0 && p.Rows > 0 && len(p.Cursor) > 0
}

func (c checkpoint) valid() bool {
	if c.Pending != nil && !c.Pending.valid() {
		return false
	}
	hasCursor := c.Files == 0 || len(c.Cursor) > 0
	return c.Export != "" && c.Part > 0 && c.Files >= 0 && c.Rows >= c.Files && hasCursor
}

// ledger adds files to one part. After an error it must not be used to write again.
type ledger struct {
	to      Destination
	part    string // the start of its files' names
	format  Format
	state   checkpoint
	version string
}

func partName(part, parts int) string { return fmt.Sprintf("%s%04d-of-%04d", partPrefix, part, parts) }

func (l *ledger) checkpointName() string { return stateDir + l.part + ".checkpoint" }

func (l *ledger) fileName(number int64) string {
	return fmt.Sprintf("%s-%08d.%s", l.part, number, l.format)
}

func (l *ledger) lastFile() string { return l.fileName(l.state.Files) }
func (l *ledger) nextFile() string { return l.fileName(l.state.Files + 1) }

func openLedger(ctx context.Context, to Destination, b binding, part int) (_ *ledger, err error) {
	l := &ledger{to: to, part: partName(part, b.Parts), format: b.Format}
	// The marker reveals a deleted checkpoint even after all data files were moved away.
	marker := stateDir + l.part + ".started"
	isLater := func(name string) bool { return name == marker || strings.HasPrefix(name, l.part+"-") }
	l.state, l.version, err = readOrCreate(ctx, to, l.checkpointName(), isLater, func() (checkpoint, error) {
		return checkpoint{Export: b.ID, Part: part, Cursor: b.Start}, nil
	})
	if err != nil {
		return nil, err
	}
	if l.state.Export != b.ID || l.state.Part != part {
		return nil, damaged(l.checkpointName(), "belongs to another export or part")
	}
	if l.state.Files > 0 {
		return l, nil
	}
	_, err = to.write(ctx, marker, []byte(b.ID), "")
	if err != nil && !errors.Is(err, errChanged) {
		return nil, fmt.Errorf("write %s: %w", marker, err)
	}
	return l, nil
}

// save stores l.state. Any other process that has read an earlier version can no longer commit.
func (l *ledger) save(ctx context.Context) error {
	l.state.Nonce = rand.Text()
	version, err := writeRecord(ctx, l.to, l.checkpointName(), l.state, l.version)
	if errors.Is(err, errChanged) {
		return ErrBusy
	}
	if err != nil {
		return err
	}
	l.version = version
	return nil
}

// superseded reports whether another process is known to have replaced the checkpoint.
func (l *ledger) superseded(ctx context.Context) bool {
	stored, version, err := readRecord[checkpoint](ctx, l.to, l.checkpointName())
	return err == nil && version != l.version && stored.Nonce != l.state.Nonce
}

// add commits, publishes and confirms the next file.
func (l *ledger) add(ctx context.Context, file pendingFile) error {
	l.state.Pending = &file
	err := l.save(ctx)
	if errors.Is(err, ErrBusy) {
		l.discardUncommitted(ctx, file.ID)
	}
	if err != nil {
		return err // after any other error the commit may still be applied, so the staged file stays
	}
	// After a crash from here on, the next run calls finishPending.
	failure := l.publish(ctx, l.nextFile(), &file)
	if err := l.conclude(ctx, failure, ""); err != nil {
		return err
	}
	if failure != nil {
		return fmt.Errorf("publish %s: %w%s; run the command again", l.nextFile(), errPartsLost, responseOf(failure))
	}
	return nil
}

func (l *ledger) finishPending(ctx context.Context, missing MissingFile) error {
	if l.state.Pending == nil {
		return nil
	}
	return l.conclude(ctx, l.publish(ctx, l.nextFile(), l.state.Pending), missing)
}

// conclude confirms or drops the pending file, given the result of publish.
func (l *ledger) conclude(ctx context.Context, err error, missing MissingFile) error {
	name, file := l.nextFile(), l.state.Pending
	gone := errors.Is(err, errAbsent)
	switch {
	case gone && file.PartsLost: // its rows are exported again
	case err == nil, gone && missing == FileMoved:
		if err := l.saveList(ctx, file.streamList); err != nil {
			return err
		}
		l.state.Files++
		l.state.Rows += file.Rows
		l.state.Cursor = file.Cursor
	case gone && missing == FileLost:
		// No delayed request may publish the file once its rows are exported again.
		if err := l.to.discard(ctx, name, file.ID); err != nil {
			return err
		}
	case gone:
		return fmt.Errorf("%w: %s, with %d rows%s; if it appeared and was moved away, pass --missing-file %s; to export its rows again, pass --missing-file %s",
			ErrMissingFile, name, file.Rows, responseOf(err), FileMoved, FileLost)
	default:
		return fmt.Errorf("publish %s: %w", name, err)
	}
	l.state.Pending = nil
	return l.save(ctx)
}

// publish also succeeds if an earlier attempt did. It returns errAbsent if the file is in neither place.
func (l *ledger) publish(ctx context.Context, name string, file *pendingFile) error {
	if file.PartsLost {
		return l.abandon(ctx, name, file)
	}
	failure := l.to.publish(ctx, name, file.staged)
	err := failure
	switch {
	case errors.Is(failure, errPartsLost):
		err = l.abandon(ctx, name, file)
	case errors.Is(failure, errAbsent), errors.Is(failure, errChanged):
		err = l.checkPublished(ctx, name, file)
	}
	if refused, ok := errors.AsType[*refusedError](failure); ok && errors.Is(err, errAbsent) {
		return &refusedError{kind: errAbsent, response: refused.response}
	}
	return err
}

// abandon deletes an upload that cannot be completed. Until then, the store may still finish an
// earlier request that took its parts, so it looks for the data file afterwards.
func (l *ledger) abandon(ctx context.Context, name string, file *pendingFile) error {
	file.PartsLost = true
	if err := l.save(ctx); err != nil {
		return err
	}
	if err := l.to.discard(ctx, name, file.ID); err != nil {
		return err
	}
	return l.checkPublished(ctx, name, file)
}

func (l *ledger) checkPublished(ctx context.Context, name string, file *pendingFile) error {
	size, err := l.to.size(ctx, name)
	if err == nil && size != file.Size {
		return fmt.Errorf("%w: the file has %d bytes, but %d were written; move it away, and run the command again", ErrDamaged, size, file.Size)
	}
	return err
}

// checkNextIsFree detects a checkpoint that was replaced by an older copy.
func (l *ledger) checkNextIsFree(ctx context.Context) error {
	_, err := l.to.size(ctx, l.nextFile())
	if errors.Is(err, errAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	return damaged(l.checkpointName(), "is older than "+l.nextFile())
}

// discardAbandoned deletes what earlier runs staged for the next file. No file may be pending.
func (l *ledger) discardAbandoned(ctx context.Context) error {
	ids, err := l.to.stagedIDs(ctx, l.nextFile())
	if err != nil || len(ids) == 0 {
		return err
	}
	// Their writer may still be running. After this save, it cannot commit them.
	if err := l.save(ctx); err != nil {
		return err
	}
	return l.discard(ctx, l.nextFile(), ids)
}

// discardRivals deletes the other attempts at the last confirmed file, which nobody can commit.
func (l *ledger) discardRivals(ctx context.Context) error {
	ids, err := l.to.stagedIDs(ctx, l.lastFile())
	if err != nil {
		return err
	}
	return l.discard(ctx, l.lastFile(), ids)
}

func (l *ledger) discard(ctx context.Context, name string, ids []string) (err error) {
	for _, id := range ids {
		err = errors.Join(err, l.to.discard(ctx, name, id))
	}
	return err
}

// discardUncommitted deletes a staged file after its commit was refused, if it can. A refusal can
// also answer a repeated request, so the evidence is a newer checkpoint that does not name the file.
func (l *ledger) discardUncommitted(ctx context.Context, id string) {
	stored, version, err := readRecord[checkpoint](ctx, l.to, l.checkpointName())
	committed := stored.Pending != nil && stored.Pending.ID == id
	if err == nil && version != l.version && !committed {
		_ = l.to.discard(ctx, l.nextFile(), id) // the caller reports the refusal
	}
}
