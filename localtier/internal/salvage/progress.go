package salvage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ProgressFile records how far a salvage has come. It repeats what the shards know of the salvaging
// producer, because they forget producers in the end.
const ProgressFile = "salvage.json"

const (
	// progressEvery is how many frames may be sent again after a crash. The shard answers each from memory.
	progressEvery = 256
	maxProgress   = 4 << 10
)

// progress is the content of ProgressFile.
type progress struct {
	Verdict segment.UUID `json:"verdict"`
	Frames  uint64       `json:"frames"` // acknowledged, from the first on
	Done    bool         `json:"done"`
}

// IsDone reports whether the rows that a verdict has left in a directory were all salvaged.
func IsDone(fsys wal.FS, dir string, verdict segment.UUID) (bool, error) {
	p, err := readProgress(fsys, dir)
	if err != nil {
		return false, err
	}
	return p.Done && p.Verdict == verdict, nil
}

// readProgress returns zero if no salvage has saved any.
func readProgress(fsys wal.FS, dir string) (p progress, err error) {
	path := filepath.Join(dir, ProgressFile)
	b, err := wal.ReadFile(fsys, path, maxProgress)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal(b, &p); err != nil {
		// Starting again could store rows twice, because shards forget producers.
		return p, &segment.CorruptionError{File: path, Reason: err.Error()}
	}
	return p, nil
}

func (p progress) store(fsys wal.FS, dir string) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return wal.ReplaceFile(fsys, filepath.Join(dir, ProgressFile), b)
}
