package forced

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/lease"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A shard is in contact for stranded.ContactTime from the start of a poll that found no forced
// delete, as long as its lease does not lapse. No forced delete can return in that time unless the
// shard has seen it. Before it accepts an append at any other time, it notes its next seq on its
// disk. So the rows before the note, or all if there is none, precede every pending forced delete.

const (
	contactFile    = "contact.json"
	maxContactFile = 1 << 10
)

// contactNote is the content of contactFile. It says nothing about later terms, whose writer has not
// been in contact yet or is of an older release.
type contactNote struct {
	Term segment.Term `json:"term"`
	// LostAt is the seq from which rows were accepted out of contact, or 0.
	LostAt segment.Seq `json:"lost_at"`
	// AfterLease is ContactOptions.AckAfterLease.
	AfterLease bool `json:"after_lease"`
}

// ErrClosed is returned by Contact.Check once the directory may have another owner.
var ErrClosed = errors.New("the shard's directory is closed")

// ContactOptions describe a shard's lease.
type ContactOptions struct {
	Lease *lease.Lease
	// AckAfterLease is set if the shard accepts appends while its lease has expired.
	AckAfterLease bool
	// Previous returns the chain's row from before the shard took it.
	Previous func() catalog.ChainRow
}

// Contact tracks which of a shard's rows precede every pending forced delete. It is safe for concurrent use.
type Contact struct {
	*shardenv.Env
	opts ContactOptions

	window lease.Lease
	// claimed means that the file may claim all rows of this term.
	claimed atomic.Bool

	lock   chan struct{} // capacity 1; guards the file and the following fields
	note   contactNote
	closed bool
	lapsed time.Time   // when an expired lease was last renewed
	polled segment.Seq // the next seq when the window was last extended
}

// NewContact returns the state of a shard that has not been in contact yet.
func NewContact(env *shardenv.Env, o ContactOptions) *Contact {
	return &Contact{Env: env, opts: o, window: lease.Lease{Life: stranded.ContactTime, Now: env.Now}, lock: make(chan struct{}, 1)}
}

func (c *Contact) hold() (release func()) {
	c.lock <- struct{}{}
	return func() { <-c.lock }
}

// Lapse ends the contact window, because a forced delete does not wait for an expired lease.
// Call it before such a lease is extended.
func (c *Contact) Lapse(now time.Time) {
	defer c.hold()()
	c.lapsed = now
	c.window.Expire()
}

// Close keeps a late append from writing to a directory that may have another owner by then.
func (c *Contact) Close() {
	defer c.hold()()
	c.closed = true
}

// Check lets an append proceed once the contact file cannot misreport it as older than a forced
// delete. Out of contact, a delete may have returned unnoticed, so the file must first stop claiming
// new rows. Call it before each append, after the check of the lease.
func (c *Contact) Check(now time.Time) error {
	pastLease := c.opts.AckAfterLease && !c.opts.Lease.GoodAt(now)
	inContact := !pastLease && c.window.GoodAt(now)
	if inContact {
		return nil
	}
	if !c.claimed.Load() {
		return nil
	}
	defer c.hold()()
	if !c.claimed.Load() {
		return nil
	}
	if c.closed {
		return ErrClosed
	}
	if c.note.LostAt == 0 {
		c.note.LostAt = max(c.WAL().State().DurableNext, 1)
	}
	if c.write(c.note) != nil {
		// A full disk can still remove the file, which then claims no row.
		if err := c.remove(); err != nil {
			return fmt.Errorf("cannot update %s in %s: %w", contactFile, c.Dir, err)
		}
	}
	c.claimed.Store(false)
	return nil
}

// renew extends the contact window after a poll that found no forced delete for the shard. If the
// shard is then in contact, all its rows precede any pending delete, so the file claims them again.
func (c *Contact) renew(began time.Time) {
	defer c.hold()()
	if began.Before(c.lapsed) {
		return
	}
	c.window.Restart(began)
	// The clock is read after this, so every append that found no claim began within the window.
	claimed, next := c.claimed.Swap(true), c.WAL().State().DurableNext
	if !c.inContact() {
		c.claimed.Store(claimed)
		return
	}
	c.polled = next
	if note := (contactNote{Term: c.Term(), AfterLease: c.opts.AckAfterLease}); c.note != note {
		if err := c.write(note); err != nil {
			c.Logger.Debug("cannot update "+contactFile+"; retrying", "chain", c.Chain.String(), "error", err)
			return
		}
		c.note = note
	}
}

func (c *Contact) inContact() bool { return c.opts.Lease.Good() && c.window.Good() }

func (c *Contact) write(note contactNote) error {
	b, _ := json.Marshal(note) // no field can fail to encode
	return wal.ReplaceFile(c.FS, filepath.Join(c.Dir, contactFile), b)
}

func (c *Contact) remove() error {
	err := c.FS.Remove(filepath.Join(c.Dir, contactFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return c.FS.SyncDir(c.Dir)
}

// load treats a damaged file like a missing one, which claims no row.
func (c *Contact) load() error {
	b, err := wal.ReadFile(c.FS, filepath.Join(c.Dir, contactFile), maxContactFile)
	if errors.Is(err, fs.ErrNotExist) || segment.IsStructural(err) {
		return nil
	}
	c.note = parseContact(b)
	// A catalog that has lost commits can give out a term twice.
	c.claimed.Store(c.note.Term >= c.Term())
	return err
}

func parseContact(b []byte) contactNote {
	if note := (contactNote{LostAt: 1}); json.Unmarshal(b, &note) == nil {
		return note
	}
	return contactNote{}
}

// cutFor returns the rows that are known to precede the return of a forced delete.
func (c *Contact) cutFor(f *stranded.Forced) *stranded.DeleteBound {
	defer c.hold()()
	cut := &stranded.DeleteBound{Term: f.Term, Before: c.WAL().State().DurableNext}
	if f.State == stranded.Requested {
		return cut // the delete has not returned yet
	}
	// If the delete came after this directory's last lease, only AckAfterLease can have added newer rows.
	previous := c.opts.Previous()
	ownedTerm := previous.Owner == c.Owner() && previous.Term == f.Term
	afterLastLease := ownedTerm && !f.LeaseEnd.IsZero() && previous.LeaseEnd.Equal(f.LeaseEnd)
	acksAfterLease := c.opts.AckAfterLease || c.note.AfterLease
	if afterLastLease && !acksAfterLease {
		return cut
	}
	// Otherwise only the rows that were accepted in contact are known to be older.
	cut.Term = min(f.Term, c.note.Term)
	if c.note.LostAt != 0 {
		cut.Before = min(cut.Before, c.note.LostAt)
	}
	if c.inContact() { // the delete has returned too early, so a clock has jumped
		cut.Before = min(cut.Before, c.polled)
	}
	return cut
}
