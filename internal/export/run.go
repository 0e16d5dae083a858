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
	// RemovedRows counts the erased and purged rows that this run took out of CleanedFiles. It deleted those that had no other.
	RemovedRows  int64    `json:"removed_rows,omitempty"`
	CleanedFiles []string `json:"cleaned_files,omitempty"`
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
	cursor  *exportsource.Cursor
	repeats []repeatFilter
	files   *fileSet // nil between commits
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
		o.Warn(fmt.Sprintf("--prefix %q matches no stream with uploaded rows, so no export was started; the destination still accepts another --prefix", o.Prefix))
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
		err = r.update(ctx, from, b.query(o))
	}
	// Another process's work looks like an unknown file, or like an upload that disappeared.
	unexpected := errors.Is(err, ErrDamaged) || errors.Is(err, ErrMissingFile) || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, errFileChanged)
	if unexpected && l.superseded(ctx) {
		err = ErrBusy
	}
	for _, message := range r.tally.warnings(o.Columns) {
		o.Warn(message)
	}
	erased := &l.state.Erased
	r.report.TotalRows, r.report.TotalFiles = l.state.Rows-erased.Rows, l.state.Files-l.state.Lost-int64(len(erased.Emptied))
	return r.report, err
}

// update checks the earlier files even if a finding stops the export, as a purged topic does in every run.
func (r *run) update(ctx context.Context, from Source, q exportsource.Query) error {
	stop := r.copyRows(ctx, from, q)
	if stop != nil && !errors.Is(stop, ErrStale) && !errors.Is(stop, ErrRowsLost) {
		return stop
	}
	err := r.checkErased(ctx)
	if errors.Is(err, ErrErased) && stop != nil {
		return fmt.Errorf("%w, and %w", err, stop)
	}
	return cmp.Or(err, stop)
}

// resume finishes or deletes what the previous run left, and loads its cursor.
func (r *run) resume(ctx context.Context) error {
	l := r.ledger
	files, err := l.finishPending(ctx, r.options.MissingFile)
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.lost() && r.options.MissingFile != FileLost {
			r.options.Warn("the store damaged the unfinished upload of " + f.name + ", so its rows are exported again")
		}
	}
	if err := r.noteConfirmed(ctx, files); err != nil {
		return err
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
	r.cursor, err = l.decodeCursor(l.state.Cursor)
	if err != nil {
		return err
	}
	r.repeats, err = l.repeatFilters(r.cursor)
	return err
}

// checkLastFile warns a user who deleted the data files in order to start again.
func (r *run) checkLastFile(ctx context.Context) error {
	l := r.ledger
	if l.state.Files == 0 || l.state.Erased.covers(l.state.Files) {
		return nil
	}
	_, err := l.to.size(ctx, l.lastFile())
	if errors.Is(err, errAbsent) {
		r.options.Warn(l.lastFile() + " was moved or deleted, and its rows are not exported again; to export everything, pass a new folder as --to")
	} else if err != nil {
		return err
	}
	return r.discardRivals(ctx, []string{l.lastFile()})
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
		if r.files != nil {
			r.files.abort(ctx)
		}
	}()
	defer r.noteAddedColumns(r.columns(), r.ledger.state.Files)
	r.report.Source, err = from.Read(ctx, q, r.cursor, exportsource.Handler{
		Row:       func(row *exportsource.Row) error { return r.addRow(ctx, row) },
		Save:      func() error { return r.commitIfFull(ctx) },
		SaveBytes: r.options.FileBytes,
		Lost:      r.noteLosses,
		Stale:     func(found []exportsource.Stale) error { return r.noteStale(ctx, found) },
		Removed:   r.noteRemovals,
		Progress:  r.options.Progress,
	})
	if err != nil {
		return err
	}
	if r.files != nil {
		return r.commit(ctx)
	}
	cursor, err := json.Marshal(r.cursor)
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
	if r.files != nil && removed {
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
	for _, filter := range r.repeats {
		if filter.isExported(row, r.options.PartitionBy) {
			return nil
		}
	}
	if r.files == nil {
		format, schema, table := r.options.Format, r.columns(), r.options.Table()
		r.files = newFileSet(r.ledger, &r.options, func(out stagingWriter) *fileWriter {
			return newFileWriter(out, format, schema, table)
		})
	}
	return r.files.add(ctx, row)
}

func (r *run) commitIfFull(ctx context.Context) error {
	if r.files == nil || !r.files.full() {
		return nil
	}
	return r.commit(ctx)
}

// commit fails after a lost file, because the cursor has passed its rows.
func (r *run) commit(ctx context.Context) error {
	cursor, err := json.Marshal(r.cursor)
	if err != nil {
		return err
	}
	c, err := r.files.finish(ctx)
	if err != nil {
		return err
	}
	for _, p := range r.files.partitions {
		r.tally.add(p.tally)
	}
	c.Cursor, r.files = cursor, nil
	files, err := r.ledger.add(ctx, c)
	if err != nil {
		return err
	}
	if err := r.noteConfirmed(ctx, files); err != nil {
		return err
	}
	if i := slices.IndexFunc(files, publication.lost); i >= 0 {
		return fmt.Errorf("publish %s: %w%s; run the command again", files[i].name, errPartsLost, responseOf(files[i].absence))
	}
	return nil
}

// noteConfirmed counts the files that are not lost, and deletes their rivals.
func (r *run) noteConfirmed(ctx context.Context, files []publication) error {
	var names []string
	for _, f := range files {
		if !f.lost() {
			r.report.Rows += f.Rows
			r.report.ErrorRows += f.ErrorRows
			r.report.Bytes += f.Size
			names = append(names, f.name)
		}
	}
	r.report.Files = append(r.report.Files, names...)
	return r.discardRivals(ctx, names)
}

func (r *run) discardRivals(ctx context.Context, names []string) error {
	return r.clean(ctx, func(ctx context.Context) error { return r.ledger.discardRivals(ctx, names) })
}
