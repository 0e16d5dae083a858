package localtier

import (
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// These files list the rows of a quarantined directory that salvage left out.
const (
	skippedFile     = "skipped.json"     // deleted since
	resentFile      = "resent.json"      // already in the log
	outdatedFile    = "outdated.json"    // see SalvageResult.Outdated
	uncommittedFile = "uncommitted.json" // see SalvageResult.Uncommitted
	maskedFile      = "masked.json"      // see SalvageResult.Masked
	unsearchedFile  = "unsearched.json"  // see SalvageResult.Unsearched
)

// skippedRows is the content of such a file, by stream.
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
	b, err := wal.ReadFile(fsys, path, maxVerdict)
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
