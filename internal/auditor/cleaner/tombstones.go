package cleaner

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/segment"
)

// An older value must never outlive its tombstone, so a group of tombstones expires in steps:
//
//  1. Cleaned: the catalog's refs have no older value.
//  2. Hidden: no read returns one. Earlier plans have expired, and the slots are deleted, and with
//     them the writers' segments. delete.retention.ms counts from here.
//  3. Expired: the bucket has no copy that a rebuild could choose, and no job can still write one.

// Why tombstones are kept beyond their retention.
const (
	keptLostRows = "tombstones after lost rows"
	keptOldCopy  = "tombstones with an older copy"
)

// copyWindow is how long after a cleaning a job may still publish an uncleaned copy: one orphan
// grace (see settle's recheck), and a read grace for the difference between clocks.
func (s *shardPass) copyWindow() time.Duration {
	return s.settings.OrphanGrace.Deleting(s.timing.Now, catalog.DefaultOrphanGrace) + s.readGrace()
}

func (s *shardPass) mayHide(g cleaned.Tombstones) bool {
	return g.Hidden.IsZero() && s.timing.Now.Sub(g.Cleaned) >= s.readGrace()
}

// retained counts the leading groups that have been kept long enough.
func (s *shardPass) retained(p *candidate) (n int) {
	for _, g := range p.Tombstones {
		if g.Hidden.IsZero() || s.timing.Now.Sub(g.Hidden) < p.Topic.DeleteRetention || s.timing.Now.Sub(g.Cleaned) < s.copyWindow() {
			break
		}
		n++
	}
	return n
}

func (s *shardPass) mayExpire(p *candidate) bool {
	return s.until(p.nextExpiry) <= 0 && (s.retained(p) > 0 || slices.ContainsFunc(p.Tombstones, s.mayHide))
}

// expireTombstones takes the steps that are possible now. The next cleaning removes what has expired.
func (s *shardPass) expireTombstones(ctx context.Context, planned []*candidate) error {
	firstSlot, search := s.host.FirstSlots(), &copySearch{shardPass: s, byName: map[string]*expiring{}}
	var nowHidden []*cleaned.Tombstones
	for _, p := range planned {
		if p.Err != nil || !s.mayExpire(p) {
			continue
		}
		p.nextExpiry = s.Clock().Add(s.readGrace())
		for i, g := range p.Tombstones {
			hidden := s.mayHide(g)
			for r, last := range p.refsThrough(g.Through) {
				first, err := firstSlot(ctx, r.Chain)
				if err != nil {
					return err
				}
				hidden = hidden && last < first
			}
			if hidden {
				nowHidden = append(nowHidden, &p.Tombstones[i])
			}
		}
		if s.retained(p) == 0 {
			continue
		} else if p.missesRows(p.Tombstones[0].Through) { // they can be restored
			s.host.CountKept(keptLostRows)
		} else {
			search.byName[p.Stream.Name] = &expiring{candidate: p, groups: s.retained(p)}
		}
	}
	if len(nowHidden) > 0 {
		now, err := s.trustedNow(ctx) // earlier batches may have taken long
		if err != nil {
			return err
		}
		for _, g := range nowHidden {
			g.Hidden = now
		}
	}
	if err := search.run(ctx); err != nil {
		return err
	}
	for _, e := range search.byName {
		for e.groups > 0 && e.missesRows(e.Tombstones[e.groups-1].Through) {
			e.groups--
		}
		if e.groups == 0 {
			s.host.CountKept(keptOldCopy)
			continue
		}
		e.Expired, e.Tombstones = e.Tombstones[e.groups-1].Through, e.Tombstones[e.groups:]
	}
	return nil
}

// refsThrough yields the planned refs that begin by a position, each with its last seq up to there.
func (p *candidate) refsThrough(end segment.Pos) iter.Seq2[*catalog.Ref, segment.Seq] {
	return func(yield func(*catalog.Ref, segment.Seq) bool) {
		for i := range p.Plan.Refs {
			r := &p.Plan.Refs[i]
			if end.Less(r.FirstPos()) || !yield(r, segment.Earlier(r.LastPos(), end).Seq) {
				return
			}
		}
	}
}

// missesRows reports whether cleaning could not read every live row up to a position.
func (p *candidate) missesRows(end segment.Pos) bool {
	last, first := segment.Later(p.Plan.LiveFrom, p.After.Next()), true
	for r := range p.refsThrough(end) {
		if r.Kind == catalog.RefLost || !p.Plan.Linked(r, last, first) {
			return true
		}
		last, first = r.LastPos(), false
	}
	return false
}
