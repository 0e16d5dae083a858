package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
)

var (
	// errUnreadable means that a data file's content is not as an export writes it.
	errUnreadable = errors.New("the file is damaged, or another program has rewritten it")
	// errFileChanged means that a data file was replaced or removed while a run worked on it.
	errFileChanged = errors.New("the file changed meanwhile; run the command again")
)

// rewrite replaces a file with a copy that lacks the removed rows, or deletes it if it has no others.
func (r *run) rewrite(ctx context.Context, s *suspect, file *dataFile, found *rowFilter) error {
	l := r.ledger
	// From this save on, the next run deletes the staged copy, and counts the rows once it finds the file changed.
	s.Removing, s.Emptying = found.removed, found.kept == 0
	if err := l.save(ctx); err != nil {
		return err
	}
	if s.Emptying {
		return l.to.remove(ctx, s.Name)
	}
	copied, err := r.stageCopy(ctx, s.Name, file, found)
	if err != nil {
		return err
	}
	// A process that has saved since may have removed further rows, which this copy must not bring back. One that
	// saves later deletes the copy first.
	err = l.save(ctx)
	if err == nil {
		err = l.to.replace(ctx, s.Name, copied, file.version)
	}
	if err == nil {
		return nil
	}
	_ = l.to.discard(ctx, s.Name, copied.ID) // otherwise the next run does
	if errors.Is(err, errChanged) || errors.Is(err, errAbsent) {
		return errFileChanged
	}
	return err
}

func (r *run) stageCopy(ctx context.Context, name string, file *dataFile, found *rowFilter) (_ staged, err error) {
	out, err := r.ledger.to.stage(ctx, name)
	if err != nil {
		return staged{}, err
	}
	defer func() {
		if err != nil {
			out.abort()
		}
	}()
	copied := rowFilter{index: found.index}
	if err := r.filter(file, &copied, out); err != nil {
		return staged{}, err
	}
	if copied.kept != found.kept || copied.removed != found.removed {
		return staged{}, errFileChanged
	}
	return out.finish()
}

// filter passes every row of a file to f. Unless out is nil, it writes a file with the rows that f keeps.
func (r *run) filter(file *dataFile, f *rowFilter, out io.Writer) error {
	in, written := &watchedReader{ReaderAt: file}, &watchedWriter{Writer: out}
	if out != nil {
		out = written
	}
	var err error
	if source := io.NewSectionReader(in, 0, file.size); r.options.Format == Parquet {
		err = filterParquet(source, f, out, r.options.Table().fields())
	} else {
		err = filterNDJSON(source, f, out)
	}
	if failure := cmp.Or(in.err, written.err); failure != nil {
		return failure
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return nil
}

// watchedReader and watchedWriter keep the destination's failures apart from a decoder's errors.
type (
	watchedReader struct {
		io.ReaderAt
		err error
	}
	watchedWriter struct {
		io.Writer
		err error
	}
)

func (w *watchedReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := w.ReaderAt.ReadAt(p, offset)
	if n < len(p) { // its caller stays within the file's size
		w.err = cmp.Or(w.err, err)
	}
	return n, err
}

func (w *watchedWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.err = cmp.Or(w.err, err)
	return n, err
}
