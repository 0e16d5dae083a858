package localtier

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// This is the part of formatlevel.ApplyForcedDeletes that needs a writer's disk.

const (
	contactFile    = "contact.json"
	maxContactFile = 1 << 10
	// forcedTimeout bounds the upload of the backlog together with the deletes.
	forcedTimeout = 2 * time.Minute
)

// contactNote is what releases 0.4.0 to 0.6.0 left in contactFile. The rows that it covers precede every
// pending delete of their term.
type contactNote struct {
	Term segment.Term `json:"term"`
	// LostAt is the first seq that the note does not cover, or 0 if it covers the whole term.
	LostAt segment.Seq `json:"lost_at"`
	// AfterLease means that the writer accepted appends after its lease had ended.
	AfterLease bool `json:"after_lease"`
}

// readContact treats a damaged file like a missing one, which covers no row.
func readContact(fsys wal.FS, dir string) (contactNote, error) {
	b, err := wal.ReadFile(fsys, filepath.Join(dir, contactFile), maxContactFile)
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

// forcedDeletes completes the forced deletes of a chain that its new owner finds pending.
type forcedDeletes struct {
	*shardenv.Env
	seen          catalog.ChainRow // before the chain was taken
	ackAfterLease bool
	flush         func(context.Context) error
}

// cut stores which of the directory's rows precede each pending delete of the chain. Call it
// before a new owner's first upload, so that a successor can trim that upload without this disk.
func (d *forcedDeletes) cut(ctx context.Context) (pending bool, _ error) {
	err := statetable.Retry(ctx, func() error {
		all, err := stranded.ListForced(ctx, d.Catalog)
		if err != nil {
			return err
		}
		for i := range all {
			f := &all[i]
			if f.Chain() != d.Chain || f.Term > d.Term() || f.State != stranded.Committed {
				continue
			}
			pending = true
			if err := d.storeCut(ctx, f); err != nil {
				return err
			}
		}
		return nil
	})
	return pending, err
}

func (d *forcedDeletes) storeCut(ctx context.Context, f *stranded.Forced) error {
	if f.Cut != nil {
		return nil
	}
	// A restored catalog can have a record that this shard has completed since.
	if err := d.Witness.Recheck(ctx); err != nil {
		return err
	}
	note, err := readContact(d.FS, d.Dir)
	if err != nil {
		return err
	}
	f.Cut = &stranded.DeleteBound{Term: f.Term, Before: d.WAL().State().DurableNext}
	ownedTerm := d.seen.Owner == d.Owner() && d.seen.Term == f.Term
	afterLastLease := ownedTerm && !f.LeaseEnd.IsZero() && d.seen.LeaseEnd.Equal(f.LeaseEnd)
	acksAfterLease := d.ackAfterLease || note.AfterLease
	if mayHaveLaterRows := !afterLastLease || acksAfterLease; mayHaveLaterRows {
		f.Cut.Term = min(f.Term, note.Term)
		if note.LostAt != 0 {
			f.Cut.Before = min(f.Cut.Before, note.LostAt)
		}
	}
	return f.Store(ctx, d.Catalog)
}

// apply publishes the shard's inherited rows and trims the deleted ones, before any client can read them here.
func (d *forcedDeletes) apply(ctx context.Context) error {
	return latency.Within(ctx, forcedTimeout, func(ctx context.Context) error {
		if err := d.flush(ctx); err != nil {
			return err
		}
		return formatlevel.ApplyForcedDeletes(ctx, d.Catalog, d.Witness, &formatlevel.Owner{Chain: d.Chain, Term: d.Term()})
	})
}
