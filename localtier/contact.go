package localtier

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/state/stranded"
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
	// AfterLease is Config.AckAfterLease.
	AfterLease bool `json:"after_lease"`
}

type contact struct {
	window lease
	// claimed means that the file may claim all rows of this term.
	claimed atomic.Bool

	lock   chan struct{} // capacity 1; guards the file and the following fields
	note   contactNote
	closed bool
	lapsed time.Time   // when an expired lease was last renewed
	polled segment.Seq // the next seq when the window was last extended
}

func (c *contact) hold() (release func()) {
	c.lock <- struct{}{}
	return func() { <-c.lock }
}

// lapse ends the contact window, because a forced delete does not wait for an expired lease.
// Call it before such a lease is extended.
func (c *contact) lapse(now time.Time) {
	defer c.hold()()
	c.lapsed = now
	c.window.renewed.Store(nil)
}

// close keeps a late append from writing to a directory that may have another owner by then.
func (c *contact) close() {
	defer c.hold()()
	c.closed = true
}

// checkContact lets an append proceed once the contact file cannot misreport it as older than a forced
// delete. Out of contact, a delete may have returned unnoticed, so the file must first stop claiming
// new rows. Call it before each append, after the check of the lease.
func (s *shardLog) checkContact(now time.Time) error {
	c := &s.contact
	pastLease := s.cfg.AckAfterLease && !s.lease.goodAt(now)
	inContact := !pastLease && c.window.goodAt(now)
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
		return cmp.Or(s.progress.refusal(), ErrClosed)
	}
	if c.note.LostAt == 0 {
		c.note.LostAt = max(s.wal.State().DurableNext, 1)
	}
	if s.writeContact(c.note) != nil {
		// A full disk can still remove the file, which then claims no row.
		if err := s.removeContact(); err != nil {
			return &BackpressureError{Chain: s.chain, Reason: fmt.Sprintf("cannot update %s in %s: %v", contactFile, s.dir, err), RetryAfter: stallPause}
		}
	}
	c.claimed.Store(false)
	return nil
}

// renewContact extends the contact window after a poll that found no forced delete for the shard. If the
// shard is then in contact, all its rows precede any pending delete, so the file claims them again.
func (s *shardLog) renewContact(began time.Time) {
	c := &s.contact
	defer c.hold()()
	if began.Before(c.lapsed) {
		return
	}
	c.window.renewed.Store(&began)
	// The clock is read after this, so every append that found no claim began within the window.
	claimed, next := c.claimed.Swap(true), s.wal.State().DurableNext
	if !s.inContact() {
		c.claimed.Store(claimed)
		return
	}
	c.polled = next
	if note := (contactNote{Term: s.term, AfterLease: s.cfg.AckAfterLease}); c.note != note {
		if err := s.writeContact(note); err != nil {
			s.log.Debug("cannot update "+contactFile+"; retrying", "chain", s.chain.String(), "error", err)
			return
		}
		c.note = note
	}
}

func (s *shardLog) inContact() bool { return s.lease.good() && s.contact.window.good() }

func (s *shardLog) writeContact(note contactNote) error {
	b, _ := json.Marshal(note) // no field can fail to encode
	return wal.ReplaceFile(s.fs(), filepath.Join(s.dir, contactFile), b)
}

func (s *shardLog) removeContact() error {
	err := s.fs().Remove(filepath.Join(s.dir, contactFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.fs().SyncDir(s.dir)
}

// loadContact treats a damaged file like a missing one, which claims no row.
func (s *shardLog) loadContact() error {
	b, err := wal.ReadFile(s.fs(), filepath.Join(s.dir, contactFile), maxContactFile)
	if errors.Is(err, fs.ErrNotExist) || segment.IsStructural(err) {
		return nil
	}
	s.contact.note = parseContact(b)
	// A catalog that has lost commits can give out a term twice.
	s.contact.claimed.Store(s.contact.note.Term >= s.term)
	return err
}

func parseContact(b []byte) contactNote {
	if note := (contactNote{LostAt: 1}); json.Unmarshal(b, &note) == nil {
		return note
	}
	return contactNote{}
}

// cutFor returns the rows that are known to precede the return of a forced delete.
func (s *shardLog) cutFor(f *stranded.Forced) *stranded.DeleteBound {
	c := &s.contact
	defer c.hold()()
	cut := &stranded.DeleteBound{Term: f.Term, Before: s.wal.State().DurableNext}
	if f.State == stranded.Requested {
		return cut // the delete has not returned yet
	}
	// If the delete came after this directory's last lease, only AckAfterLease can have added newer rows.
	ownedTerm := s.seen.Owner == s.owner && s.seen.Term == f.Term
	afterLastLease := ownedTerm && !f.LeaseEnd.IsZero() && s.seen.LeaseEnd.Equal(f.LeaseEnd)
	acksAfterLease := s.cfg.AckAfterLease || c.note.AfterLease
	if afterLastLease && !acksAfterLease {
		return cut
	}
	// Otherwise only the rows that were accepted in contact are known to be older.
	cut.Term = min(f.Term, c.note.Term)
	if c.note.LostAt != 0 {
		cut.Before = min(cut.Before, c.note.LostAt)
	}
	if s.inContact() { // the delete has returned too early, so a clock has jumped
		cut.Before = min(cut.Before, c.polled)
	}
	return cut
}
