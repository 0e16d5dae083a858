package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// deadline finds the record that decides when a key's deleted rows are removed.
func (x *Explainer) deadline(ctx context.Context, f *KeyFacts) (err error) {
	f.Dead, err = x.recordFor(ctx, f.key)
	return err
}

// recordFor returns a key's record, or nil. A slot is covered by the records of all
// later slots of its chain; the earliest deadline applies.
func (x *Explainer) recordFor(ctx context.Context, k segment.Key) (found *catalog.DeadBytes, err error) {
	key, prefix := k.String(), k.String()
	switch k.Kind {
	case segment.KeySlot:
		prefix = segment.SlotPrefix(k.Chain)
	case segment.KeyStream, segment.KeyPack:
	default:
		return nil, nil
	}
	records, err := catalog.DeadObjects(ctx, x.Catalog, prefix)
	for i := range records {
		r := &records[i].DeadBytes
		if (r.Key == key || k.Kind == segment.KeySlot && r.Key > key) && (found == nil || r.Deadline.Before(found.Deadline)) {
			found = r
		}
	}
	return found, err
}

// rowRemains lists the objects that still store a deleted row.
func (x *Explainer) rowRemains(ctx context.Context, f *RowFacts, _ *RowQuestion) error {
	c, ok := f.chain()
	if !ok || !f.pos().Less(f.LiveFrom) {
		return nil
	}
	settings, err := x.Catalog.Settings(ctx)
	if err != nil {
		return err
	}
	f.readGrace = settings.ReadGrace.Deleting(f.Now, catalog.DefaultReadGrace)
	kept, err := lostrows.IsKept(ctx, x.Catalog, f.SlotKey)
	if err != nil {
		return err
	}
	if kept {
		f.slotKept = true
		f.Remains = append(f.Remains, Remains{Key: f.SlotKey})
	} else if f.Slot != nil && f.Slot.ID >= f.Chain.Trimmed {
		record, err := x.recordFor(ctx, segment.Key{Kind: segment.KeySlot, Chain: c, ID: f.Slot.ID})
		if err != nil {
			return err
		}
		remains := Remains{Key: f.SlotKey}
		if record != nil {
			remains.Deadline = record.Deadline
		}
		f.Remains = append(f.Remains, remains)
	}
	for _, prefix := range []string{segment.StreamPrefix(f.Stream), segment.PackChainPrefix(c)} {
		if err := x.remainsUnder(ctx, f, prefix); err != nil {
			return err
		}
	}
	return nil
}

// Remains is an object that still stores a deleted row.
type Remains struct {
	Key string `json:"key"`
	// Deadline is when its live rows are moved out; zero if none is set.
	Deadline time.Time `json:"deadline,omitzero"`

	reapAt time.Time // when a pending reap-check deletes it if it has no live rows
}

// remainsUnder checks the objects under a prefix that have a record or a reap-check.
func (x *Explainer) remainsUnder(ctx context.Context, f *RowFacts, prefix string) error {
	records, err := catalog.DeadObjects(ctx, x.Catalog, prefix)
	if err != nil {
		return err
	}
	var keys []string
	deadlines, reapAt := map[string]time.Time{}, map[string]time.Time{}
	for i := range records {
		keys, deadlines[records[i].Key] = append(keys, records[i].Key), records[i].Deadline
	}
	if err := x.reapChecks(ctx, prefix, func(m *catalog.Marker) {
		keys, reapAt[m.ID] = append(keys, m.ID), m.Due
		if !m.Confirmed {
			reapAt[m.ID] = m.Due.Add(f.readGrace)
		}
	}); err != nil {
		return err
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		held, err := x.stores(ctx, key, f)
		if err != nil {
			return err
		}
		if held {
			f.Remains = append(f.Remains, Remains{key, deadlines[key], reapAt[key]})
		}
	}
	return nil
}

// stores reports whether a settled object has a chunk that spans the row. An object
// whose footer cannot be read is assumed to.
func (x *Explainer) stores(ctx context.Context, key string, f *RowFacts) (bool, error) {
	if k, err := segment.ParseKey(key); err != nil || k.Chain.Epoch != f.Epoch || k.First > f.Seq {
		return false, err
	}
	set, err := x.Classes.Set(string(segment.ClassStandard))
	if err != nil {
		return false, err
	}
	o, err := readObject(ctx, set.First(), key)
	if err != nil {
		return !errors.Is(err, objstore.ErrNotFound), context.Cause(ctx)
	}
	return slices.ContainsFunc(o.footer.Chunks, func(c segment.Chunk) bool {
		return c.Stream == f.Stream && c.First <= f.Seq && f.Seq <= c.Last
	}), nil
}

// remainsNext says when a deleted row leaves the bucket.
func (f *RowFacts) remainsNext(e *Explanation) {
	for _, r := range f.Remains {
		switch {
		case r.Key == f.SlotKey && f.slotKept:
			e.next("%s still stores it, and could not be compacted or deleted; see strandline explain %[1]s", r.Key)
		case r.Key == f.SlotKey && (!r.Deadline.IsZero() || f.Slot.ID < f.Chain.Rewritten):
			e.next("the row is still stored in %s, which %s", r.Key, slotDeletionText(f.Chain, f.Slot.ID, r.Deadline, f.Now, f.readGrace))
		case !r.Deadline.IsZero():
			e.next("the row is still stored in %s, which %s", r.Key, deadlineText(r.Deadline, f.Now, f.readGrace))
		case !r.reapAt.IsZero():
			e.next("the row is still stored in %s, which is due for deletion %s if it has no live rows, and otherwise after --gc-max-age", r.Key, relative(f.Now, r.reapAt))
		default:
			e.next("the row is still stored in %s, which is deleted after it is settled or expires, and at the latest after --gc-max-age", r.Key)
		}
	}
	if f.Deleted && slices.ContainsFunc(f.Remains, func(r Remains) bool { return r.Deadline.After(f.Now) }) {
		e.next("to start now, run strandline rm --purge %q", f.Stream)
	}
}

func deadlineText(deadline, now time.Time, grace time.Duration) string {
	when := "will be rewritten without its deleted rows by " + deadline.Format(time.RFC3339) + " (--gc-max-age)"
	if !deadline.After(now) {
		when = "reached its deadline at " + deadline.Format(time.RFC3339) + ": an auditor rewrites it"
	}
	return fmt.Sprintf("%s, and it leaves the bucket two read graces (%s) after the rewrite", when, spanText(2*grace))
}

// slotDeletionText says when a slot that stores deleted rows leaves the bucket.
func slotDeletionText(c *ChainFact, id segment.ID, deadline, now time.Time, grace time.Duration) string {
	switch {
	case id < c.Condemned:
		return "is marked for deletion: an auditor deletes it after " + c.CondemnedAt.Add(grace).UTC().Format(time.RFC3339)
	case id < c.Rewritten:
		return fmt.Sprintf("is no longer needed: an auditor deletes it within about two read graces (%s)", spanText(2*grace))
	case deadline.After(now):
		return fmt.Sprintf("will be deleted at most about three read graces (%s) after %s (--gc-max-age)", spanText(3*grace), deadline.Format(time.RFC3339))
	}
	return fmt.Sprintf("has been queued for removal since %s: an auditor deletes it within about three read graces (%s) once no live row needs it", deadline.Format(time.RFC3339), spanText(3*grace))
}
