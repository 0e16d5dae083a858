package memory

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/serial"
	"github.com/strandline/strandline/segment"
)

// guards returns the decisions of the shared transaction bodies, with the faults that c.skip
// injects. Version, Named and FirstSeq also change how rows are read.
func (c *Catalog) guards() *serial.Guards {
	g := serial.DefaultGuards()
	if len(c.skip) == 0 {
		return g
	}
	g.CheckAbsorb, g.CondemnKey, g.JudgeIntent = c.checkAbsorb, c.condemnKey, c.judgeIntent
	for guard, on := range c.skip { // each changes other fields, so the order does not matter
		if on {
			injectFault(g, guard)
		}
	}
	return g
}

func injectFault(g *serial.Guards, skipped Guard) {
	switch skipped {
	case ReadGrace:
		g.ReadGrace = func(catalog.Margin, time.Time, time.Duration) time.Duration { return 0 }
	case CondemnedAt:
		g.SlotsDue = func(row *catalog.ChainRow, _ time.Duration, _ time.Time) bool { return row.Condemned > row.Trimmed }
		g.TrimRow = func(row catalog.ChainRow, s catalog.Trimming, _ time.Time) (catalog.ChainRow, error) {
			return catalog.TrimRow(row, s, row.CondemnedAt.Add(s.Grace))
		}
	case Condemned:
		g.CheckBurn = burnWhateverState
	case CommitIntent:
		g.CheckCommitIntent = func(string, *catalog.Intent, string, string) error { return nil }
	case CommitRefs:
		g.PlanSwaps = swapWhateverIsStored
	case BurnedKey:
		g.AnnounceIntent = announceBurnedKey
	case Watch:
		g.WatchersOfSources = func([]catalog.Ref) []catalog.Armed { return nil }
	case Retire:
		g.Retirable = retireWhateverIsStored
	case Consumer:
		g.WatermarkRow = watermarkPastConsumers
		g.CheckCutConsumers = func([]catalog.StreamCut, func(segment.Chain) (catalog.ChainRow, error)) error { return nil }
	case LiveFrom:
		g.TrimStream = trimEvenBackwards
	}
}

// checkAbsorb injects Position, Stood, Continues and DeadRefs.
func (c *Catalog) checkAbsorb(row *catalog.ChainRow, a *catalog.Absorb, stored catalog.Absorbing, now time.Time) (already bool, err error) {
	seen := *row
	if c.skip[Position] {
		seen.AbsorbedEnd = max(seen.AbsorbedEnd, a.Slot.ID)
	}
	if c.skip[Continues] {
		seen.LastTerm, seen.NextSeq, seen.LastUUID = min(seen.LastTerm, a.Slot.Term), a.Slot.First, a.Slot.Prev
	}
	already, err = catalog.CheckAbsorb(&seen, a, stored, now)
	if already && c.skip[Stood] {
		err = nil
	}
	if err != nil {
		return already, err
	}
	if already && c.skip[DeadRefs] {
		c.current.insertDead(a)
	}
	return already, nil
}

// insertDead is the fault that DeadRefs plants: a slot that comes again brings back
// those of its refs that are dead by now.
func (t *tx) insertDead(a *catalog.Absorb) {
	for i := range a.Refs {
		r := a.Refs[i]
		s, ok := t.streamName.get(r.Stream)
		if !ok {
			continue
		}
		r.StreamID, r.Key, r.Class = s.ID, a.Key, a.Class
		if l, err := t.live(&r); err == nil && l.Dead(l.LiveFrom) {
			t.putRef(&r)
		}
	}
}

// condemnKey injects Version, Confirmed and Named.
func (c *Catalog) condemnKey(m catalog.MarkerRef, stored catalog.Judging, now time.Time) (*catalog.Intent, error) {
	if c.skip[Version] && stored.Stands != nil {
		stored.Stands.Version = m.Version
	}
	if c.skip[Confirmed] && stored.Stands != nil {
		stored.Stands.Confirmed, stored.Confirmed = true, now.Add(-stored.Grace)
	}
	if c.skip[Named] {
		stored.Named = 0
	}
	return catalog.CondemnKey(m, stored, now)
}

// judgeIntent injects Version, OrphanGrace and Condemned.
func (c *Catalog) judgeIntent(m catalog.MarkerRef, stored catalog.Judging, now time.Time) (catalog.Judgement, error) {
	if c.skip[Version] && stored.Stands != nil {
		stored.Stands.Version = m.Version
	}
	if c.skip[OrphanGrace] && stored.Intent != nil {
		if due := catalog.JudgeAt(stored.Intent, stored.Grace); now.Before(due) {
			now = due
		}
	}
	j, err := catalog.JudgeIntent(m, stored, now)
	if c.skip[Condemned] {
		j.Condemn = false // the verdict is returned, but not stored
	}
	return j, err
}

func burnWhateverState(keys []string, states map[string]catalog.IntentState) error {
	for key := range states {
		states[key] = catalog.IntentCondemned
	}
	return catalog.CheckBurn(keys, states)
}

func swapWhateverIsStored(r *catalog.Rewrite, live []segment.Pos, found int, stored func(int64, segment.Pos) *catalog.Ref) ([]catalog.Swap, error) {
	return catalog.PlanSwaps(r, live, found, func(stream int64, at segment.Pos) *catalog.Ref {
		for i := range r.Runs {
			for _, expected := range r.Runs[i].Expect {
				if expected.StreamID == stream && expected.FirstPos() == at {
					return &expected
				}
			}
		}
		return stored(stream, at)
	})
}

func announceBurnedKey(a *catalog.Announce, stored catalog.Announcing, now time.Time) (catalog.Intent, error) {
	if stored.Standing != nil && stored.Standing.State != catalog.IntentStanding {
		stored.Standing = nil
	}
	return catalog.AnnounceIntent(a, stored, now)
}

func retireWhateverIsStored(seen []catalog.Ref, stored func(*catalog.Ref) *catalog.LiveRef) []catalog.Ref {
	var current []catalog.Ref
	for i := range seen {
		if l := stored(&seen[i]); l != nil {
			current = append(current, l.Ref)
		}
	}
	return catalog.Retirable(current, func(r *catalog.Ref) *catalog.LiveRef {
		return &catalog.LiveRef{Ref: *r, LiveFrom: r.LastPos().Next()}
	})
}

func watermarkPastConsumers(row catalog.ChainRow, w *catalog.Watermark, last *catalog.SlotRow, now time.Time) (catalog.ChainRow, bool, error) {
	consumers := row.Consumers
	row.Consumers = nil
	row, raised, err := catalog.WatermarkRow(row, w, last, now)
	row.Consumers = consumers
	return row, raised, err
}

func trimEvenBackwards(s catalog.Stream, pos segment.Pos) (catalog.Stream, error) {
	s, err := catalog.TrimStream(s, pos)
	if err != nil {
		return s, err
	}
	s.LiveFrom = pos
	return s, nil
}
