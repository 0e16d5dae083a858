package health

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Quarantine is a directory of quarantined rows.
type Quarantine struct {
	Dir      string        `json:"dir"`
	Epoch    segment.Epoch `json:"epoch"`
	Shard    segment.Shard `json:"shard"`
	Writer   segment.UUID  `json:"writer"`
	Segments int           `json:"segments"`
	Rows     uint64        `json:"rows"`
	Bytes    int64         `json:"bytes"`
	Since    *time.Time    `json:"since,omitempty"`
	State    string        `json:"state"`
	Damage   string        `json:"damage,omitempty"`
	// Provisional means that the writer is expected to delete the directory without help.
	Provisional bool `json:"provisional,omitempty"`
	// Expires is when the writer deletes rows that were probably not acknowledged.
	Expires time.Time `json:"expires,omitzero"`
}

// QuarantineOf returns the form for output.
func QuarantineOf(q *localtier.Quarantine) Quarantine {
	out := Quarantine{
		Dir: q.Dir, Epoch: q.Chain.Epoch, Shard: q.Chain.Shard, Writer: q.Writer,
		Segments: q.Segments, Rows: q.Rows, Bytes: q.Bytes, State: "waits", Damage: q.Damage, Provisional: q.Provisional, Expires: q.Expires,
	}
	switch {
	case q.Damage != "":
		out.State = "damaged"
	case !q.Judged:
		out.State = "not judged yet"
	case q.Salvaged:
		out.State = "salvaged"
	}
	if !q.Since.IsZero() {
		since := q.Since.UTC()
		out.Since = &since
	}
	return out
}

// ReadQuarantine adds the quarantine of a data directory, if there is one.
func (st *Status) ReadQuarantine(ctx context.Context, dataDir string) error {
	if dataDir == "" {
		return nil
	}
	dir := filepath.Join(dataDir, node.WriterDir)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	list, err := localtier.ListQuarantine(ctx, dir)
	for i := range list {
		st.Quarantine = append(st.Quarantine, QuarantineOf(&list[i]))
	}
	return err
}
