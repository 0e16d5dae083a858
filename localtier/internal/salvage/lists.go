package salvage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	unsearchedFile = "unsearched.json"
	maxListFile    = 64 << 20
)

// lists has the rows of a directory that salvage has left out, by reason. Result has the same names.
type lists struct {
	skipped, resent, outdated, uncommitted, masked, unsearched skippedRows
}

// listFile is one of the lists, and its file in the directory.
type listFile struct {
	name string
	rows *skippedRows
	// removeEmpty removes the file of an empty list. Otherwise that file is left as it is.
	removeEmpty bool
}

func (l *lists) files() []listFile {
	return []listFile{
		{name: "skipped.json", rows: &l.skipped, removeEmpty: true},
		{name: "resent.json", rows: &l.resent, removeEmpty: true},
		{name: "outdated.json", rows: &l.outdated},
		{name: "uncommitted.json", rows: &l.uncommitted},
		{name: "masked.json", rows: &l.masked},
		{name: unsearchedFile, rows: &l.unsearched},
	}
}

func (l *lists) read(fsys wal.FS, dir string) (err error) {
	for _, f := range l.files() {
		if *f.rows, err = readSkipped(fsys, filepath.Join(dir, f.name)); err != nil {
			return err
		}
	}
	return nil
}

func (l *lists) store(fsys wal.FS, dir string) error {
	for _, f := range l.files() {
		if len(*f.rows) == 0 && !f.removeEmpty {
			continue
		}
		if err := f.rows.store(fsys, filepath.Join(dir, f.name)); err != nil {
			return err
		}
	}
	return nil
}

// skippedRows is the content of a list, by stream.
type skippedRows map[string]skippedSpan

type skippedSpan struct {
	First segment.Seq `json:"first"`
	Last  segment.Seq `json:"last"`
	Rows  uint64      `json:"rows"`
}

// add ignores rows that a run before a crash has counted.
func (s skippedRows) add(stream string, first segment.Seq, rows int) {
	span, listed := s[stream]
	if rows == 0 || first <= span.Last {
		return
	}
	if !listed {
		span.First = first
	}
	s[stream] = skippedSpan{First: span.First, Last: first + segment.Seq(rows) - 1, Rows: span.Rows + uint64(rows)}
}

func (s skippedRows) counts() map[string]uint64 {
	counts := make(map[string]uint64, len(s))
	for stream, span := range s {
		counts[stream] = span.Rows
	}
	return counts
}

func (s skippedRows) countsOrNil() map[string]uint64 {
	if len(s) == 0 {
		return nil
	}
	return s.counts()
}

func (s skippedRows) store(fsys wal.FS, path string) error {
	if len(s) == 0 {
		if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return wal.ReplaceFile(fsys, path, b)
}

func readSkipped(fsys wal.FS, path string) (skippedRows, error) {
	s := skippedRows{}
	b, err := wal.ReadFile(fsys, path, maxListFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(b, &s); err != nil || s == nil {
		return nil, &segment.CorruptionError{File: path, Reason: "not a list of skipped rows"}
	}
	return s, nil
}
