package localtier

import (
	"errors"
	"io"
	"path/filepath"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// onlyImported sets Imported in each segment, and reports whether they have nothing else. Imported rows
// are acknowledged only from the bucket, so the importer copies these again and nobody has to act.
func (j *quarantineJudge) onlyImported(q Quarantine, dir surveyed, left []leftOver) bool {
	// If the bucket once had the rows, they were acknowledged, and this may be their last copy.
	if len(left) == 0 || left[0].ID <= dir.checkpoint {
		return false
	}
	only := true
	for i := range left {
		n, err := countImported(j.FS, q.Dir, left[i])
		if err != nil {
			j.Logger.Warn("cannot read a quarantined segment, so it is kept", "dir", q.Dir, "error", err)
			return false
		}
		left[i].Imported = n
		only = only && left[i].Salvageable() == 0
	}
	return only
}

// countImported counts the seqs of imported rows and holes from l.Base on.
func countImported(fsys wal.FS, dir string, l leftOver) (n uint64, err error) {
	f, err := fsys.Open(filepath.Join(dir, segment.FileName(l.ID)))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sc, err := segment.NewScanner(f, l.Bytes)
	if err != nil {
		return 0, err
	}
	for {
		frame, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return n, nil
		} else if err != nil {
			return 0, err
		}
		first, next, err := importedSeqs(&frame)
		if err != nil {
			return 0, err
		}
		n += uint64(max(next, l.Base) - max(first, l.Base))
	}
}

// importedSeqs returns an empty range for a frame that no import has written.
func importedSeqs(f *segment.Frame) (first, next segment.Seq, _ error) {
	if f.Kind == segment.KindGap {
		_, g, err := f.Gap()
		return g.First, g.Last + 1, err
	}
	if f.Kind != segment.KindBatch {
		return 0, 0, nil
	}
	b, err := segment.DecodeBatch(f.Payload)
	if err != nil || !partitions.IsImported(b.Stream, b.Producer) {
		return 0, 0, err
	}
	return b.First, b.Last() + 1, nil
}
