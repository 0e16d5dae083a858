package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/bulk"
)

// fileList is the repeatable --file. Its type is still the released one, and it does not split at commas.
type fileList []string

func (*fileList) Type() string               { return "string" }
func (l *fileList) String() string           { return strings.Join(*l, " ") }
func (l *fileList) GetSlice() []string       { return *l }
func (l *fileList) Set(path string) error    { return l.Append(path) }
func (l *fileList) Append(path string) error { return l.Replace(append(*l, path)) }

func (l *fileList) Replace(paths []string) error {
	*l = paths
	return nil
}

// inputPaths checks every file before any row is sent. The empty path is standard input without decompression.
func (a *rowCommands) inputPaths(files fileList) (paths []string, _ error) {
	seen := map[string]bool{}
	for _, path := range files {
		repeatsStdin := path == "-" && seen[path]
		if path == "" || repeatsStdin {
			continue
		}
		if err := checkInputFile(path); err != nil {
			return nil, fmt.Errorf("--file: %w; nothing was appended", err)
		}
		if seen[path] {
			a.warnf("--file %q is given again, so its rows are appended again", path)
		}
		seen[path] = true
		paths = append(paths, path)
	}
	if len(paths) == 0 {
		return []string{""}, nil
	}
	if a.ignoresInput(paths) {
		a.warnf("standard input has data, which is ignored with --file; add --file - to append it too")
	}
	return paths, nil
}

// ignoresInput reports whether standard input has data that none of the paths reads. It neither reads nor waits.
func (a *rowCommands) ignoresInput(paths []string) bool {
	in, ok := a.in.(*os.File)
	if !ok {
		return false
	}
	info, err := in.Stat()
	if err != nil {
		return false
	}
	for _, path := range paths {
		named, err := os.Stat(path)
		sameFile := err == nil && os.SameFile(info, named)
		if path == "-" || sameFile {
			return false
		}
	}
	if info.Mode().IsRegular() {
		offset, err := in.Seek(0, io.SeekCurrent)
		return err == nil && offset < info.Size()
	}
	return info.Mode()&os.ModeNamedPipe != 0 && pipeHasData(in)
}

func checkInputFile(path string) error {
	if path == "-" {
		return nil
	}
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case !info.Mode().IsRegular():
		return nil // opening and closing a named pipe would end its writer
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return file.Close()
}

// appendFiles decodes and splits each file separately, so that no row spans two of them.
func (a *rowCommands) appendFiles(ctx context.Context, ap *bulk.Appender, o *appendFlags, paths []string) error {
	single := ap.Producer.ID != ""
	for i, path := range paths {
		before := ap.Rows()
		err := context.Cause(ctx)
		if err == nil || i == 0 { // after a signal, the input in a pipe is still drained
			err = a.appendFile(ctx, ap, o, path)
		}
		partial, isPartial := errors.AsType[*bulk.PartialError](err)
		countsSuffice := a.json && len(paths) == 1 // the JSON result counts each stream's rows of all files
		if isPartial && !countsSuffice {
			partial.ListMissing(a.err)
		}
		switch {
		case err == nil:
		case len(paths) == 1:
			return err
		case single:
			return fmt.Errorf("--file %q: %w", path, err)
		case isPartial:
			return fmt.Errorf("--file %q: %w; to resume, omit %s and each stream's acknowledged rows of this one", path, err, countOf(i, "earlier file"))
		default:
			return fmt.Errorf("--file %q: %w; to resume, omit %s and %s of this one", path, err, countOf(i, "earlier file"), countOf(ap.Rows()-before, "acknowledged row"))
		}
	}
	return ap.Finish(ctx)
}

func (a *rowCommands) appendFile(ctx context.Context, ap *bulk.Appender, o *appendFlags, path string) error {
	in, err := a.openAppendSource(path, o)
	if err != nil {
		return err
	}
	defer in.close()
	in.notedUTC = ap.Decoder.AssumedUTC
	err = ap.Run(ctx, in)
	if errors.Is(err, textfile.ErrEncoding) {
		return fmt.Errorf("%w; for binary data, use --format raw, or --format lines without --file", err)
	}
	return err
}
