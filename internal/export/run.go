package export

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/objstore"
)

// Source supplies the rows, as exportsource.Source does.
type Source interface {
	Start(ctx context.Context, q exportsource.Query) (exportsource.Start, error)
	Read(ctx context.Context, q exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error)
}

// Report describes a run, including one that failed.
type Report struct {
	// Rows, Bytes and Files are what this run added.
	Rows  int64    `json:"rows"`
	Bytes int64    `json:"bytes"`
	Files []string `json:"files"`
	// ErrorRows counts those of Rows that did not decode or fit.
	ErrorRows int64 `json:"error_rows"`
	// TotalRows and TotalFiles cover all runs of this part.
	TotalRows  int64 `json:"total_rows"`
	TotalFiles int64 `json:"total_files"`
	// Since is the time that the first run fixed.
	Since   time.Time           `json:"since,omitzero"`
	Expired []exportsource.Loss `json:"expired"`
	Stale   []Stale             `json:"stale,omitempty"`
	Source  exportsource.Result `json:"-"`
}

func newReport(since time.Time) Report {
	return Report{Since: since, Files: []string{}, Expired: []exportsource.Loss{}}
}

type run struct {
	options Options
	ledger  *ledger
	cursor  exportsource.Cursor
	file    *fileWriter // nil between files
	report  Report
	tally   tally // of the files that this run wrote

	cannotClean bool // the store refuses to list or abort uploads
}

// Run adds the rows that the destination does not have yet. It is safe to repeat after any error.
func Run(ctx context.Context, from Source, to Destination, o Options) (Report, error) {
	if err := o.Validate(); err != nil {
		return Report{}, err
	}
	o.FileBytes = cmp.Or(o.FileBytes, defaultFileBytes)
	if o.Warn == nil {
		o.Warn = func(string) {}
	}
	b, err := bind(ctx, from, to, o)
	if errors.Is(err, errNoStream) {
		o.Warn(fmt.Sprintf("--prefix %q matches no stream, so no export was started; the destination still accepts another --prefix", o.Prefix))
		return newReport(time.Time{}), nil
	}
	if err != nil {
		return Report{}, err
	}
	unlock, err := to.lock(partName(o.Part, o.Parts))
	if err != nil {
		return Report{}, err
	}
	defer unlock()
	l, err := openLedger(ctx, to, b, o.Part)
	if err != nil {
		return Report{}, err
	}
	b.Start = nil // it lists every stream
	r := &run{options: o, ledger: l, report: newReport(b.Since)}
	err = r.resume(ctx)
	if err == nil {
		err = r.copyRows(ctx, from, b.query(o))
	}
	// Another process's work looks like an unknown file, or like an upload that disappeared.
	unexpected := errors.Is(err, ErrDamaged) || errors.Is(err, ErrMissingFile) || errors.Is(err, objstore.ErrNotFound)
	if unexpected && l.superseded(ctx) {
		err = ErrBusy
	}
	for _, message := range r.tally.warnings(o.Columns) {
		o.Warn(message)
	}
	r.report.TotalRows, r.report.TotalFiles = l.state.Rows, l.state.Files
	return r.report, err
}

// resume finishes or deletes what the previous run left, and loads its cursor.
func (r *run) resume(ctx context.Context) error {
	l := r.ledger
	pending, confirmed := l.state.Pending, l.state.Files
	if err := l.finishPending(ctx, r.options.MissingFile); err != nil {
		return err
	}
	if l.state.Files > confirmed {
		r.count(*pending)
	} else if pending != nil && pending.PartsLost {
		r.options.Warn("the store damaged the unfinished upload of " + l.nextFile() + ", so its rows are exported again")
	}
	if err := l.checkNextIsFree(ctx); err != nil {
		return err
	}
	if err := r.checkLastFile(ctx); err != nil {
		return err
	}
	if err := r.clean(ctx, l.discardAbandoned); err != nil {
		return err
	}
	if len(l.state.Cursor) == 0 {
		return nil
	}
	if err := json.Unmarshal(l.state.Cursor, &r.cursor); err != nil {
		return damaged(l.checkpointName(), "has an invalid cursor: "+err.Error())
	}
	return nil
}

// checkLastFile warns a user who deleted the data files in order to start again.
func (r *run) checkLastFile(ctx context.Context) error {
	l := r.ledger
	if l.state.Files == 0 {
		return nil
	}
	_, err := l.to.size(ctx, l.lastFile())
	if errors.Is(err, errAbsent) {
		r.options.Warn(l.lastFile() + " was moved or deleted, and its rows are not exported again; to export everything, pass an empty --to")
	} else if err != nil {
		return err
	}
	return r.clean(ctx, l.discardRivals)
}

// clean tolerates a store that refuses the cleanup, because readers cannot see leftovers.
func (r *run) clean(ctx context.Context, discard func(context.Context) error) error {
	if r.cannotClean {
		return nil
	}
	err := discard(ctx)
	if isNotOffered(err) {
		r.cannotClean = true
		r.options.Warn("unfinished uploads cannot be deleted; allow listing and aborting them, or add a lifecycle rule: " + err.Error())
		return nil
	}
	return err
}

func (r *run) copyRows(ctx context.Context, from Source, q exportsource.Query) (err error) {
	defer func() {
		if r.file != nil {
			r.file.abort()
		}
	}()
	defer r.noteAddedColumns(r.columns(), r.ledger.state.Files)
	r.report.Source, err = from.Read(ctx, q, &r.cursor, exportsource.Handler{
		Row:      func(row *exportsource.Row) error { return r.addRow(ctx, row) },
		Lost:     r.noteLosses,
		Stale:    func(found []exportsource.Stale) error { return r.noteStale(ctx, found) },
		Progress: r.options.Progress,
	})
	if err != nil {
		return err
	}
	if r.file != nil {
		return r.finishFile(ctx)
	}
	cursor, err := json.Marshal(&r.cursor)
	if err != nil || bytes.Equal(cursor, r.ledger.state.Cursor) {
		return err
	}
	r.ledger.state.Cursor = cursor
	return r.ledger.save(ctx)
}

func (r *run) noteLosses(losses []exportsource.Loss) error {
	r.report.Expired = append(r.report.Expired, losses...)
	for _, loss := range losses {
		r.options.Warn(loss.String())
	}
	if len(losses) == 0 || r.options.SkipExpired {
		return nil
	}
	removed := slices.ContainsFunc(losses, func(l exportsource.Loss) bool { return !l.MayBeRecoverable() })
	if r.file != nil && removed {
		r.options.Warn("the unfinished file is discarded, so earlier rows may be lost too; repeat the command to list them before you pass --skip-expired")
	}
	return ErrRowsLost
}

func (r *run) columns() columns {
	switch {
	case r.options.Topic != "":
		return topicColumns
	case r.cursor.Kafka:
		return mixedColumns
	}
	return streamColumns
}

func (r *run) noteAddedColumns(earlier columns, earlierFiles int64) {
	if earlierFiles > 0 && r.columns() != earlier {
		r.options.Warn("new files also have the columns partition, offset, key and headers; combine them with the earlier files by column name, or readers may fail or drop those columns")
	}
}

func (r *run) addRow(ctx context.Context, row *exportsource.Row) error {
	if r.file == nil {
		out, err := r.ledger.to.stage(ctx, r.ledger.nextFile())
		if err != nil {
			return r.writeError(err)
		}
		r.file = newFileWriter(out, r.options.Format, r.columns(), r.options.Table())
	}
	if err := r.file.add(row); err != nil {
		return r.writeError(err)
	}
	if r.file.bytes < r.options.FileBytes {
		return nil
	}
	return r.finishFile(ctx)
}

func (r *run) writeError(err error) error {
	return fmt.Errorf("write %s: %w", r.ledger.nextFile(), err)
}

func (r *run) finishFile(ctx context.Context) error {
	cursor, err := json.Marshal(&r.cursor)
	if err != nil {
		return err
	}
	file := pendingFile{streamList: streamList{r.file.streams.encode()}, Rows: r.file.rows, Cursor: cursor}
	file.staged, err = r.file.finish()
	if err != nil {
		return r.writeError(err)
	}
	file.ErrorRows = r.file.tally.errorRows
	r.tally.add(r.file.tally)
	r.file = nil
	if err := r.ledger.add(ctx, file); err != nil {
		return err
	}
	r.count(file)
	return r.clean(ctx, r.ledger.discardRivals)
}

func (r *run) count(file pendingFile) {
	r.report.Rows += file.Rows
	r.report.ErrorRows += file.ErrorRows
	r.report.Bytes += file.Size
	r.report.Files = append(r.report.Files, r.ledger.lastFile())
}
