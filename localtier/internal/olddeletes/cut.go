package olddeletes

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	contactFile    = "contact.json"
	maxContactFile = 1 << 10
)

// contactNote is what an older writer left in contactFile. The rows that it covers precede every
// pending delete of their term.
type contactNote struct {
	Term segment.Term `json:"term"`
	// LostAt is the first seq that the note does not cover, or 0 if it covers the whole term.
	LostAt segment.Seq `json:"lost_at"`
	// AfterLease means that the writer accepted appends after its lease had ended.
	AfterLease bool `json:"after_lease"`
}

// readContact treats a damaged file like a missing one, which covers no row.
func (d *Deletes) readContact() (contactNote, error) {
	b, err := wal.ReadFile(d.FS, filepath.Join(d.Dir, contactFile), maxContactFile)
	if errors.Is(err, fs.ErrNotExist) || segment.IsStructural(err) {
		return contactNote{}, nil
	}
	return parseContact(b), err
}

func parseContact(b []byte) contactNote {
	if note := (contactNote{LostAt: 1}); json.Unmarshal(b, &note) == nil {
		return note
	}
	return contactNote{}
}

// removeContact keeps the note from covering new rows, if a catalog that has lost commits gives out its term again.
func (d *Deletes) removeContact() error {
	if err := d.FS.Remove(filepath.Join(d.Dir, contactFile)); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Dir)
}

// Start describes how a shard was opened.
type Start struct {
	// Previous is the chain's row from before the shard took it.
	Previous catalog.ChainRow
	// AckAfterLease is set if the shard accepts appends after its lease has ended.
	AckAfterLease bool
}

// cutAtStart returns the directory's rows that are known to precede a delete which has returned.
func (d *Deletes) cutAtStart(f *stranded.Forced, start Start, note contactNote) stranded.DeleteBound {
	cut := stranded.DeleteBound{Term: f.Term, Before: d.next()}
	ownedTerm := start.Previous.Owner == d.Owner() && start.Previous.Term == f.Term
	afterLastLease := ownedTerm && !f.LeaseEnd.IsZero() && start.Previous.LeaseEnd.Equal(f.LeaseEnd)
	acksAfterLease := start.AckAfterLease || note.AfterLease
	if afterLastLease && !acksAfterLease {
		return cut
	}
	cut.Term = min(f.Term, note.Term)
	if note.LostAt != 0 {
		cut.Before = min(cut.Before, note.LostAt)
	}
	return cut
}

// cutWhileRunning returns the rows from before the last listing that lacked the delete.
func (d *Deletes) cutWhileRunning(f *stranded.Forced) stranded.DeleteBound {
	return stranded.DeleteBound{Term: f.Term, Before: segment.Seq(d.listedAt.Load())}
}

func (d *Deletes) next() segment.Seq { return d.WAL().State().DurableNext }
