package serial

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// Liveness returns all refs that name a key. An error says nothing about the key.
func (c *Catalog) Liveness(ctx context.Context, key string) ([]catalog.LiveRef, error) {
	if key == "" {
		return nil, catalog.Invalid("Liveness", "no key")
	}
	return read(ctx, c, "Liveness", func(t tx) ([]catalog.LiveRef, error) {
		if err := t.CheckKinds("Liveness"); err != nil {
			return nil, err
		}
		return t.allObjectRefs(key)
	})
}

func (t tx) allObjectRefs(key string) (refs []catalog.LiveRef, _ error) {
	err := t.ObjectRefs(key, func(l *catalog.LiveRef) (stop bool) {
		refs = append(refs, *l)
		return false
	})
	if err != nil {
		return nil, err
	}
	return refs, nil
}

// Confirm starts a reap-check's read grace.
func (c *Catalog) Confirm(ctx context.Context, m catalog.MarkerRef) error {
	if m.Duty != catalog.DutyReapCheck {
		return catalog.Invalid("Confirm", "marker of duty %q", string(m.Duty))
	}
	return c.update(ctx, "Confirm", func(t tx) error { return t.restartAfterGrace("Confirm", m, t.Now()) })
}

// CondemnKey marks the key of a confirmed reap-check for deletion, so that no job can commit it.
// A crash before the delete leaves the marker, whose next run finds the key condemned.
func (c *Catalog) CondemnKey(ctx context.Context, m catalog.MarkerRef) error {
	return c.update(ctx, "CondemnKey", func(t tx) error {
		stored, err := t.judging("CondemnKey", m)
		if err != nil {
			return err
		}
		if stored.Grace, err = t.readGrace(); err != nil {
			return err
		}
		condemned, err := t.guards.CondemnKey(m, stored, t.Now())
		if err != nil {
			return err
		}
		if condemned == nil {
			return nil
		}
		return t.PutIntent(condemned)
	})
}

// judging reads the intent, the marker and the number of refs of a key that may be condemned.
func (t tx) judging(op string, m catalog.MarkerRef) (stored catalog.Judging, err error) {
	if err := t.CheckKinds(op); err != nil {
		return stored, err
	}
	if stored.Intent, err = t.Intent(m.ID); err != nil {
		return stored, err
	}
	if stored.Stands, stored.Confirmed, err = t.Marker(m.Duty, m.ID); err != nil {
		return stored, err
	}
	stored.Named, err = t.CountObjectRefs(m.ID)
	return stored, err
}

// CondemnIntent decides whether an announced object is an orphan, and if so marks it for deletion.
func (c *Catalog) CondemnIntent(ctx context.Context, m catalog.MarkerRef) (catalog.Verdict, catalog.Intent, error) {
	if m.Duty != catalog.DutyOrphan {
		return "", catalog.Intent{}, catalog.Invalid("CondemnIntent", "marker of duty %q", string(m.Duty))
	}
	j, err := write(ctx, c, "CondemnIntent", func(t tx) (catalog.Judgement, error) { return t.judgeIntent(m) })
	if err != nil {
		return "", catalog.Intent{}, err
	}
	return j.Verdict, j.Intent, nil
}

func (t tx) judgeIntent(m catalog.MarkerRef) (j catalog.Judgement, err error) {
	stored, err := t.judging("CondemnIntent", m)
	if err != nil {
		return j, err
	}
	reapCheck, _, err := t.Marker(catalog.DutyReapCheck, m.ID)
	if err != nil {
		return j, err
	}
	stored.Watched = reapCheck != nil
	if stored.Grace, err = t.orphanGrace(); err != nil {
		return j, err
	}
	if j, err = t.guards.JudgeIntent(m, stored, t.Now()); err != nil {
		return j, err
	}
	switch {
	case j.Verdict == catalog.Gone:
		return j, t.Resolve(m)
	case j.Verdict == catalog.Named:
		return j, t.DeleteIntent(m.ID)
	case j.Verdict == catalog.NotYet:
		return j, t.Postpone(m, j.Wait, "")
	case j.Condemn:
		return j, t.PutIntent(&j.Intent)
	}
	return j, nil
}

// BurnKey records that condemned keys have been deleted, all or none, and deletes their other tasks.
func (c *Catalog) BurnKey(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return c.update(ctx, "BurnKey", func(t tx) error {
		if err := t.burn(keys); err != nil {
			return err
		}
		return t.DeleteMarkers([]catalog.Duty{catalog.DutyReapCheck, catalog.DutyGC, catalog.DutyTailFill}, keys)
	})
}

// BurnIntent records that an orphan and its uploads have been deleted.
func (c *Catalog) BurnIntent(ctx context.Context, key string) error {
	return c.update(ctx, "BurnIntent", func(t tx) error { return t.burn([]string{key}) })
}

// burn marks condemned keys as burned. It arms a last check of each, because an upload that was
// sent before the delete may arrive after it. A key that is already burned is a retry.
func (t tx) burn(keys []string) error {
	intents, err := t.Intents(keys)
	if err != nil {
		return err
	}
	states := make(map[string]catalog.IntentState, len(intents))
	var unburned []string
	var lastChecks []catalog.Armed
	for i := range intents {
		in := &intents[i]
		states[in.Key] = in.State
		if in.State != catalog.IntentBurned {
			unburned = append(unburned, in.Key)
			lastChecks = append(lastChecks, catalog.Armed{ID: in.Key, Class: in.Class})
		}
	}
	if err := t.guards.CheckBurn(keys, states); err != nil {
		return err
	}
	if len(unburned) == 0 {
		return nil
	}
	if err := t.BurnIntents(unburned); err != nil {
		return err
	}
	return t.ArmAll(catalog.DutyOrphan, lastChecks, catalog.BurnDelay)
}
