package check

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/segment"
)

// explainKey turns facts into sentences. It is pure: all it knows of the world is in f.
func explainKey(f *KeyFacts) (*Explanation, error) {
	e := &Explanation{Subject: f.Key, Kind: f.Kind, Key: f, Why: []string{}, Next: []string{}}
	switch f.key.Kind {
	case segment.KeySlot:
		f.places(e)
		f.slotIs(e)
	case segment.KeyStream, segment.KeyPack:
		f.places(e)
		f.settledIs(e)
	case segment.KeyHead, segment.KeyTopology, segment.KeyStamp, segment.KeyTrim, segment.KeyWitness, segment.KeyJournal, segment.KeyProducers, segment.KeyProducerWindow, segment.KeyMirror:
		f.places(e)
		f.recordIs(e)
	default:
		f.places(e)
		f.otherIs(e)
	}
	if e.Situation == "" {
		return nil, fmt.Errorf("%w: %s is not in any bucket or in the catalog; check the key and --dir or --store; for a row, use strandline explain STREAM POS", ErrNothing, f.Key)
	}
	if f.Dead != nil && f.exists() && (f.LiveRefs > 0 || e.Situation == WaitsForTrim) {
		when := deadlineText(f.Dead.Deadline, f.Now, f.ReadGrace)
		if f.key.Kind == segment.KeySlot && f.Chain != nil {
			when = slotDeletionText(f.Chain, f.key.ID, f.Dead.Deadline, f.Now, f.ReadGrace)
		}
		e.next("it %s", when)
	}
	for _, line := range f.Audit {
		e.why("recorded %s", line)
	}
	return e, nil
}

func (f *KeyFacts) exists() bool {
	for _, c := range f.Copies {
		if c.Exists {
			return true
		}
	}
	return false
}

// sound: a bucket has it, and it is an object of ours.
func (f *KeyFacts) sound() bool {
	for _, c := range f.Copies {
		if c.Exists && c.Broken == "" && c.Unread == "" {
			return true
		}
	}
	return false
}

// unread: a bucket has it and does not give its bytes.
func (f *KeyFacts) unread() bool {
	return slices.ContainsFunc(f.Copies, func(c Copy) bool { return c.Unread != "" })
}

// unreadNext is what to do about bytes that could not be read.
func (f *KeyFacts) unreadNext(e *Explanation) {
	e.next("retry in case the failure is temporary; if this object keeps failing, check the store's disks and logs and repair it there")
	e.next("or restore it under the same key from a replica or backup, then run strandline fsck")
	e.next("if there is no backup and every read is truncated: strandline accept-loss %s %s --unreadable marks its rows as lost", f.Key, f.streamWord())
}

// places says where it stands.
func (f *KeyFacts) places(e *Explanation) {
	for _, c := range f.Copies {
		if !c.Exists {
			continue
		}
		e.why("it is in %s, %s bytes, written %s", c.Bucket, humanize.Comma(c.Bytes), relative(f.Now, c.Put))
		if c.Broken != "" {
			e.why("that copy is not a valid object: %s", c.Broken)
		}
		if c.Unread != "" {
			e.why("that copy could not be read: %s", c.Unread)
		}
	}
	if f.Uploads > 0 {
		e.why("%s of it unfinished", printable.Count(f.Uploads, "upload"))
	}
}

// named says who names it.
func (f *KeyFacts) named(e *Explanation) {
	if f.RefsTotal == 0 {
		e.why("no ref points to it")
		return
	}
	e.why("referenced by %s of %s, %d live, %d dead; %s", printable.Count(f.RefsTotal, "ref"), printable.Count(f.Streams, "stream"), f.LiveRefs, f.RefsTotal-f.LiveRefs, printable.Count(int(f.LiveRows), "live row"))
	const shown = 5
	for i, r := range f.Refs {
		if i == shown {
			e.why("and %s more", printable.Count(f.RefsTotal-shown, "ref"))
			break
		}
		e.why("%s", r.text())
	}
	if f.sound() {
		e.why("%s bytes of its chunks are live, %s dead", humanize.Comma(f.LiveBytes), humanize.Comma(f.DeadBytes))
	}
}

func (r *RefFact) text() string {
	s := fmt.Sprintf("stream %q, rows %d to %d of epoch %d", r.Stream, r.First, r.Last, r.Epoch)
	switch {
	case r.Dead:
		s += fmt.Sprintf(": dead, live from %s", r.LiveFrom)
	case (segment.Pos{Epoch: r.Epoch, Seq: r.First}).Less(r.LiveFrom):
		s += fmt.Sprintf(": live from %s", r.LiveFrom)
	default:
		s += ": live"
	}
	if r.Trouble != "" {
		s += ", but " + r.Trouble
	}
	return s
}

// damagedIs says of an object that live refs name why it does not serve them, if so.
func (f *KeyFacts) damagedIs(e *Explanation) bool {
	if f.LiveRefs == 0 {
		return false
	}
	switch {
	case !f.exists():
		e.is(IsMissing, "it is missing, and is needed for %s of %s", printable.Count(int(f.LiveRows), "live row"), printable.Count(f.Streams, "stream"))
		e.next("Strandline never deletes a referenced object: check for a lifecycle rule or another user of the bucket")
	case !f.sound() && f.unread():
		e.is(IsUnreadable, "its bytes could not be read, and it is needed for %s of %s", printable.Count(int(f.LiveRows), "live row"), printable.Count(f.Streams, "stream"))
		f.unreadNext(e)
		return true
	case !f.sound():
		e.is(IsDamaged, "it is corrupt, and is needed for %s of %s", printable.Count(int(f.LiveRows), "live row"), printable.Count(f.Streams, "stream"))
	default:
		for _, r := range f.Refs {
			if r.Trouble != "" {
				e.is(IsDamaged, "its footer does not cover a live ref: %s", r.text())
				break
			}
		}
	}
	if e.Situation == "" {
		return false
	}
	e.next("restore it under the same key from a replica or backup, then run strandline fsck")
	e.next("if there is no backup: strandline accept-loss %s %s marks its rows as lost, so that readers get a clear error", f.Key, f.streamWord())
	return true
}

// streamWord is the stream of the key if it has just one.
func (f *KeyFacts) streamWord() string {
	if f.Streams == 1 && len(f.Refs) > 0 {
		return fmt.Sprintf("%q", f.Refs[0].Stream)
	}
	return "STREAM"
}

// settledIs explains a stream object or a pack.
func (f *KeyFacts) settledIs(e *Explanation) {
	known := f.exists() || f.RefsTotal > 0 || f.Intent != nil || f.marker(catalog.DutyReapCheck) != nil || f.Uploads > 0
	if !known {
		return
	}
	f.named(e)
	switch {
	case f.damagedIs(e):
	case f.LiveRefs > 0:
		f.liveIs(e)
	case f.RefsTotal > 0:
		e.is(DeadNamed, "all its rows are deleted; its grace periods start once their refs are removed")
		e.next("the teardown or reclaim job removes the refs and schedules a reap-check one read grace (%s) later", spanText(f.ReadGrace))
		f.reapNext(e)
	case f.Intent != nil:
		f.intentIs(e)
	case f.marker(catalog.DutyReapCheck) != nil && f.exists():
		e.is(DeadWaiting, "it is unreferenced and will be deleted after its grace periods")
		f.reapNext(e)
	case f.marker(catalog.DutyReapCheck) != nil:
		e.is(GoneBurned, "it does not exist and is unreferenced; the pending reap-check has nothing to do")
		f.reapNext(e)
	case f.marker(catalog.DutyGC) != nil:
		e.is(DeadWaiting, "it is unreferenced; the pending gc will schedule its deletion")
		e.next("gc schedules its reap-check one read grace (%s) later: %s", spanText(f.ReadGrace), f.marker(catalog.DutyGC).when(f.Now))
	default:
		e.is(IsLeaked, "the catalog does not track it: it has no ref, intent or marker")
		e.next("strandline auditor --once --sweep schedules its deletion once it is older than the orphan grace (%s)", spanText(f.OrphanGrace))
	}
}

func (f *KeyFacts) liveIs(e *Explanation) {
	if f.DeadBytes > 0 {
		e.is(PartlyDead, "readers need it, and %s of its %s bytes of rows are dead", humanize.Comma(f.DeadBytes), humanize.Comma(f.LiveBytes+f.DeadBytes))
		if f.marker(catalog.DutyGC) == nil && f.Dead == nil {
			e.next("gc rewrites it once at least half of it and --gc-least bytes (default 64 MiB) are dead, or otherwise after --gc-max-age")
		}
	} else {
		e.is(IsLive, "readers need all of it")
	}
	f.owedNext(e)
	f.reapNext(e)
}

// owedNext says what the movers owe it.
func (f *KeyFacts) owedNext(e *Explanation) {
	if m := f.marker(catalog.DutyGC); m != nil {
		e.next("gc copies its live rows to a new revision, then this one is deleted: %s", m.when(f.Now))
	}
	if m := f.marker(catalog.DutyTailFill); m != nil {
		e.next("tail-fill merges it with newer rows into a new revision, then this one is deleted: %s", m.when(f.Now))
	}
	if m := f.marker(catalog.DutyPackMerge); m != nil {
		e.next("pack-merge may merge it with other packs of generation %d: %s", f.Generation, m.when(f.Now))
	}
}

// reapNext says when it may go at the earliest.
func (f *KeyFacts) reapNext(e *Explanation) {
	m := f.marker(catalog.DutyReapCheck)
	switch {
	case m == nil:
	case f.LiveRefs > 0:
		e.next("a reap-check will check it and keep it: %s", m.when(f.Now))
	case m.Confirmed:
		e.next("confirmed dead %s; deleted at the earliest %s (read grace %s), by any auditor: its reap-check is %s",
			relative(f.Now, m.Due.Add(-f.ReadGrace)), relative(f.Now, m.Due), spanText(f.ReadGrace), m.when(f.Now))
	default:
		earliest := m.Due
		if earliest.Before(f.Now) {
			earliest = f.Now
		}
		e.next("its reap-check is %s; if it is dead then, it is confirmed, and deleted one read grace (%s) later, so at the earliest %s, by any auditor",
			m.when(f.Now), spanText(f.ReadGrace), relative(f.Now, earliest.Add(f.ReadGrace)))
	}
}
