package txn

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

const (
	// minJump exceeds the Numbers that a database can lose, in case its clock has gone back.
	minJump = Lanes << 24
	// perMicrosecond is how fast the target of a jump rises. No lane issues Numbers that fast.
	perMicrosecond = Lanes << 6
	// MaxConflicts is how often an update is tried while others change its records.
	MaxConflicts = 64
)

// Update collects changes of one lane for one conditional write. The head guards the lane's other
// records, so read them after the head.
type Update struct {
	Head Head
	Now  time.Time // by the catalog's clock
	// Lag is how far Now may be behind. Producer.Updated includes it, so that it is never too early.
	Lag time.Duration
	// Slack is how much a slow catalog widens the gaps between a working coordinator's updates.
	Slack time.Duration

	state       catalog.StateStore
	changes     map[string]catalog.StateChange
	headChanged bool
	confirms    bool
}

// NewUpdate starts from a head, which it does not modify.
func NewUpdate(state catalog.StateStore, h Head, now time.Time) *Update {
	h.Open = slices.Clone(h.Open)
	h.Serial++
	return &Update{Head: h, Now: now.UTC(), state: state, changes: map[string]catalog.StateChange{}}
}

// ReadUpdate starts from the stored head. It jumps if the database session has changed since that was written.
func ReadUpdate(ctx context.Context, cat catalog.Catalog, l Lane) (*Update, error) {
	session, err := cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	heads, damage, err := readLanes(catalog.Within(ctx, session), cat)
	if err := cmp.Or(err, damage[l]); err != nil {
		return nil, err
	}
	u := NewUpdate(cat, heads.Lanes[l], heads.Now)
	if u.Head.Next == 0 || u.Head.Session != session {
		rule, err := ReadRule(ctx, cat, session)
		if err != nil {
			return nil, err
		}
		u.enter(rule)
	}
	return u, nil
}

// ReadRule returns the rule of a session, or catalog.ErrSessionEnded.
func ReadRule(ctx context.Context, cat catalog.Catalog, session catalog.Session) (lostcommits.Rule, error) {
	rule, err := lostcommits.Read(ctx, cat)
	if err != nil {
		return rule, err
	}
	return rule, catalog.CheckSession(catalog.Within(ctx, session), "read a lane", func() catalog.Session { return rule.Server.Session })
}

// Change reads a lane, calls edit and writes the result. It starts again after a conflict.
func Change(ctx context.Context, cat catalog.Catalog, l Lane, edit func(context.Context, *Update) error) error {
	return statetable.RetryPolicy{Attempts: MaxConflicts, On: Outdated}.Run(ctx, func() error {
		u, err := ReadUpdate(ctx, cat, l)
		if err == nil {
			err = edit(ctx, u)
		}
		if err == nil && u.NeedsWrite() {
			err = u.Write(ctx)
		}
		return err
	})
}

// Outdated reports whether an update stored nothing, and can be made again from the stored head.
func Outdated(err error) bool {
	return errors.Is(err, catalog.ErrConflict) || errors.Is(err, catalog.ErrSessionEnded)
}

// Add includes changes in the write. Each replaces an earlier one of its key.
func (u *Update) Add(changes ...catalog.StateChange) {
	for _, c := range changes {
		u.changes[c.Key] = c
	}
}

// Confirm makes the update write the head even if nothing changes. A read can show a commit that the
// database's standby lacks, and only a later write in the same session proves that it is durable.
func (u *Update) Confirm() { u.confirms = true }

// NeedsWrite reports whether there is anything to change or confirm.
func (u *Update) NeedsWrite() bool { return u.Changed() || u.confirms }

// Changed reports whether the update has anything that a cut must record.
func (u *Update) Changed() bool { return len(u.changes) > 0 || u.headChanged }

// Fits reports whether the catalog accepts a write of this size.
func (u *Update) Fits() bool {
	for _, c := range u.changes {
		if len(c.Value) > catalog.MaxStateValue {
			return false
		}
	}
	return len(u.changes) < catalog.MaxPage
}

// Changes returns the head's change, and then the others in order.
func (u *Update) Changes() []catalog.StateChange {
	all := []catalog.StateChange{u.Head.Put()}
	for _, key := range slices.Sorted(maps.Keys(u.changes)) {
		all = append(all, u.changes[key])
	}
	return all
}

// Write stores the update in the head's database session, and sets Head.Version and Now.
func (u *Update) Write(ctx context.Context) error {
	if !u.Changed() {
		u.Head.Serial-- // so that it causes no cut
	}
	records, err := u.state.UpdateState(catalog.Within(ctx, u.Head.Session), u.Changes()...)
	if err == nil {
		u.Head.Version, u.Now = records[0].Version, records[0].Updated
	}
	return err
}

// Hide adds a range.
func (u *Update) Hide(r Range) {
	u.Head.Aborts++
	u.Add(r.Put())
}

// Jump voids every Number that the lane may have issued and then lost, and at least those up to seen.
func (u *Update) Jump(seen Number) {
	h := &u.Head
	first := max(h.Next, Number(h.Lane))
	h.Next = max(max(first, seen)+minJump, Number(max(u.Now.UnixMicro(), 0))*perMicrosecond)/Lanes*Lanes + Number(h.Lane)
	h.Jumped = h.Next
	u.Hide(Range{First: first, Last: h.Next - Lanes, Void: true})
}

// Forget deletes the records of an abort. Any row of it that is still stored then reads as committed.
func (u *Update) Forget(n Number) {
	u.Head.Forgotten, u.Head.Forgets = max(u.Head.Forgotten, n), u.Head.Forgets+1
	u.Add(remove(n.key(RangeKeys)), remove(n.key(AbortKeys)))
}

// MakeVoid makes an abort permanent, because some of its rows cannot be removed.
func (u *Update) MakeVoid(n Number) {
	u.Hide(Range{First: n, Last: n, Void: true})
	u.Add(remove(n.key(AbortKeys)))
}

// Put stores a transactional ID's record as it is now.
func (u *Update) Put(p *Producer) {
	p.Session = u.Head.Session
	u.PutUnchecked(p)
}

// PutUnchecked is Put for a record that may still turn out to lack requests of an earlier session.
func (u *Update) PutUnchecked(p *Producer) {
	if p.Serial == 0 {
		u.Head.IDs++
	}
	p.Serial, p.Updated = u.Head.Serial, u.Now.Add(u.Lag)
	if i := slices.IndexFunc(u.Head.Open, func(r Running) bool { return r.Number == p.Number }); i >= 0 {
		u.Head.Open[i].Changed = p.Serial
	}
	u.Add(put(ProducerKey(p.ID), p, catalog.AnyVersion))
}

// Delete removes the record of an ID without an open transaction, and zeroes p.
func (u *Update) Delete(p *Producer) {
	u.Head.IDs--
	u.Add(remove(ProducerKey(p.ID)))
	*p = Producer{}
}

// Begin opens a transaction. The caller then puts p.
func (u *Update) Begin(p *Producer) {
	if p.State == Empty { // requests of earlier epochs are fenced
		p.GroupUses = nil
	}
	p.Reused = p.Number != 0
	p.State, p.Number, p.Started = Ongoing, u.Head.Next, u.Now
	u.Head.Next += Lanes
	u.Head.Open = append(u.Head.Open, Running{Number: p.Number, ID: p.ID, Started: u.Now, Deadline: u.Now.Add(p.Timeout)})
}

// Abort hides the rows of p's open transaction, and drops its offsets. The caller then puts p.
func (u *Update) Abort(p *Producer) {
	if r, _ := u.Head.Find(p.Number); r.Incomplete {
		u.Hide(Range{First: p.Number, Last: p.Number, Void: true})
	} else if len(p.Topics) > 0 {
		u.Hide(Range{First: p.Number, Last: p.Number})
		u.Add(AbortRecord{p.Number, p.Started, u.Now, p.Topics}.Put())
	}
	u.end(p, CompleteAbort)
}

// Commit ends p's open transaction, unless its offsets have changed since they were read. The caller
// then puts p, and adds the groups' records.
func (u *Update) Commit(p *Producer, offsets ...Pending) {
	u.end(p, CompleteCommit)
	for _, o := range offsets {
		u.Add(catalog.StateChange{Key: PendingKey(o.Group, o.ProducerID), Delete: true, Expect: o.Version})
	}
}

func (u *Update) end(p *Producer, s State) {
	for _, key := range p.PendingKeys() {
		u.Add(remove(key))
	}
	u.Head.Open = slices.DeleteFunc(u.Head.Open, func(r Running) bool { return r.Number == p.Number })
	p.noteGroupUses(s, u.Now.Add(u.Lag))
	p.State, p.Topics, p.Groups = s, nil, nil
}

// Fence aborts p's open transaction, and raises the epoch so that its producer cannot continue
// unawares. No producer is given the highest epoch, so there is always a next one.
func (u *Update) Fence(p Producer, cause Cause) Producer {
	if p.State == Ongoing {
		u.Abort(&p)
	}
	p.Previous, p.FencedFor = new(p.Identity), cause
	p.Epoch++
	u.PutUnchecked(&p) // a request that a failover lost may have been given this epoch
	return p
}
