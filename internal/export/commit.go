package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// commit is the next files. They are committed together, and each may or may not be published.
type commit struct {
	pendingFile
	// More has the files of further partitions. Their numbers follow the first one's.
	More    []pendingFile   `json:"more,omitempty"`
	Streams []byte          `json:"streams,omitempty"` // of all files; see streamList
	Spans   spans           `json:"spans,omitempty"`   // also of all files
	Cursor  json.RawMessage `json:"cursor"`
}

type pendingFile struct {
	staged
	Folder  string `json:"folder,omitempty"`
	Members []byte `json:"members,omitempty"` // see listedFile
	Rows    int64  `json:"rows"`
	// ErrorRows counts the rows that did not decode or fit.
	ErrorRows int64 `json:"error_rows,omitempty"`
	// PartsLost records errPartsLost or FileLost, which the store no longer shows once the upload is deleted.
	PartsLost bool `json:"parts_lost,omitempty"`
}

func (c *commit) files() []*pendingFile {
	files := []*pendingFile{&c.pendingFile}
	for i := range c.More {
		files = append(files, &c.More[i])
	}
	return files
}

func (c *commit) valid() bool {
	invalid := func(f *pendingFile) bool {
		return f.ID == "" || f.Size <= 0 || f.Rows <= 0 || !anyFolder.MatchString(f.Folder)
	}
	return len(c.Cursor) > 0 && !slices.ContainsFunc(c.files(), invalid)
}

// publication is what became of a pending file.
type publication struct {
	*pendingFile
	name string
	// absence is errAbsent if the file is neither staged nor published, and otherwise nil.
	absence error
}

// lost reports whether the file's rows are exported again.
func (p publication) lost() bool { return p.absence != nil && p.PartsLost }

// add commits, publishes and confirms the next files.
func (l *ledger) add(ctx context.Context, c *commit) ([]publication, error) {
	l.state.Pending, l.state.Staging = c, nil
	err := l.save(ctx)
	if errors.Is(err, ErrBusy) {
		l.discardUncommitted(ctx)
	}
	if err != nil {
		return nil, err // after any other error the commit may still be applied, so the staged files stay
	}
	// After a crash from here on, the next run calls finishPending.
	return l.finishPending(ctx, "")
}

func (l *ledger) pendingFiles() (files []publication) {
	for i, file := range l.state.Pending.files() {
		files = append(files, publication{pendingFile: file, name: l.nextFile(i, file.Folder)})
	}
	return files
}

// finishPending publishes the pending files, and confirms all but the lost ones.
func (l *ledger) finishPending(ctx context.Context, missing MissingFile) ([]publication, error) {
	if l.state.Pending == nil {
		return nil, nil
	}
	files := l.pendingFiles()
	if err := l.publish(ctx, files); err != nil {
		return nil, err
	}
	if err := l.applyAnswer(ctx, files, missing); err != nil {
		return nil, err
	}
	if err := l.confirm(ctx, files); err != nil {
		return nil, err
	}
	l.state.Pending = nil
	return files, l.save(ctx)
}

// publish also succeeds if an earlier attempt did. It sets the absence of the files that are in neither place.
func (l *ledger) publish(ctx context.Context, files []publication) error {
	refusals := make([]error, len(files))
	err := inParallel(len(files), func(i int) error {
		f := files[i]
		if f.PartsLost {
			refusals[i] = errPartsLost
			return nil
		}
		err := l.to.publish(ctx, f.name, f.staged)
		switch {
		case errors.Is(err, errPartsLost), errors.Is(err, errAbsent), errors.Is(err, errChanged):
			refusals[i], f.PartsLost = err, errors.Is(err, errPartsLost)
		case err != nil:
			return fmt.Errorf("publish %s: %w", f.name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(files, func(f publication) bool { return f.PartsLost }) {
		if err := l.save(ctx); err != nil {
			return err
		}
	}
	return inParallel(len(files), func(i int) error {
		if refusals[i] == nil {
			return nil
		}
		if err := l.checkRefused(ctx, &files[i], refusals[i]); err != nil {
			return fmt.Errorf("publish %s: %w", files[i].name, err)
		}
		return nil
	})
}

// checkRefused first deletes an upload that cannot be completed. Until then, the store may still finish
// an earlier request that took its parts, so it looks for the data file afterwards.
func (l *ledger) checkRefused(ctx context.Context, f *publication, refusal error) error {
	if f.PartsLost {
		if err := l.to.discard(ctx, f.name, f.ID); err != nil {
			return err
		}
	}
	size, err := l.to.size(ctx, f.name)
	if errors.Is(err, errAbsent) {
		f.absence = err
		if refused, ok := errors.AsType[*refusedError](refusal); ok {
			f.absence = &refusedError{kind: errAbsent, response: refused.response}
		}
		return nil
	}
	if err != nil {
		return err
	}
	if size != f.Size {
		return fmt.Errorf("%w: the file has %d bytes, but %d were written; move it away, and run the command again", ErrDamaged, size, f.Size)
	}
	return nil
}

// applyAnswer decides about the absent files that may have been published.
func (l *ledger) applyAnswer(ctx context.Context, files []publication, missing MissingFile) error {
	unknown := slices.DeleteFunc(slices.Clone(files), func(f publication) bool { return f.absence == nil || f.lost() })
	if len(unknown) == 0 || missing == FileMoved {
		return nil
	}
	if missing != FileLost {
		return missingError(unknown)
	}
	// No delayed request may publish a file once its rows are exported again.
	uploads := map[string][]string{}
	for _, f := range unknown {
		uploads[f.name], f.PartsLost = []string{f.ID}, true
	}
	if err := l.discard(ctx, uploads); err != nil {
		return err
	}
	return l.save(ctx) // so that every process writes the same list of streams
}

func missingError(files []publication) error {
	const maxNamed = 20
	first := files[0]
	text := fmt.Sprintf("%s, with %d rows%s", first.name, first.Rows, responseOf(first.absence))
	for _, f := range files[1:min(len(files), maxNamed)] {
		text += ", and " + f.name
	}
	if len(files) > maxNamed {
		text += fmt.Sprintf(", and %d more", len(files)-maxNamed)
	}
	if len(files) > 1 {
		return fmt.Errorf("%w: %s; if all of them appeared and were moved away, pass --missing-file %s; to export the rows of those that are missing again, pass --missing-file %s",
			ErrMissingFile, text, FileMoved, FileLost)
	}
	return fmt.Errorf("%w: %s; if it appeared and was moved away, pass --missing-file %s; to export its rows again, pass --missing-file %s",
		ErrMissingFile, text, FileMoved, FileLost)
}

// confirm moves the state past the pending files, without saving it. If all are lost, the next files take their numbers.
func (l *ledger) confirm(ctx context.Context, files []publication) error {
	c := l.state.Pending
	list := streamList{Streams: c.Streams, Spans: c.Spans}
	var lostFolders []string
	var rows int64
	var last string
	for _, f := range files {
		listed := listedFile{}
		if f.lost() {
			lostFolders = append(lostFolders, f.Folder)
		} else {
			listed, last = listedFile{Folder: f.Folder, Members: f.Members}, f.name
			rows += f.Rows
		}
		if l.partitionBy != "" {
			list.Files = append(list.Files, listed)
		}
	}
	if len(lostFolders) == len(files) {
		return nil
	}
	if err := l.saveList(ctx, list); err != nil {
		return err
	}
	cursor := c.Cursor
	if len(lostFolders) > 0 {
		rewound, err := l.rewind(c.Cursor)
		if err != nil {
			return err
		}
		cursor, l.state.Partial = rewound, append(l.state.Partial, partialCommit{Cursor: c.Cursor, Lost: lostFolders})
	}
	l.state.Files += int64(len(files))
	l.state.Lost += int64(len(lostFolders))
	l.state.Rows += rows
	l.state.Cursor = cursor
	if l.partitionBy != "" {
		l.state.Last = last
	}
	return nil
}

// discardUncommitted deletes the staged files after their commit was refused, if it can. A refusal can
// also answer a repeated request, so the evidence is a newer checkpoint that does not name them.
func (l *ledger) discardUncommitted(ctx context.Context) {
	stored, version, err := readRecord[checkpoint](ctx, l.to, l.checkpointName())
	if err != nil {
		return
	}
	committed := stored.Pending != nil && stored.Pending.ID == l.state.Pending.ID
	if version == l.version || committed {
		return
	}
	uploads := map[string][]string{}
	for _, f := range l.pendingFiles() {
		uploads[f.name] = []string{f.ID}
	}
	_ = l.discard(ctx, uploads) // the caller reports the refusal
}
