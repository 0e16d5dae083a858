package reap

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// foldMin records are worth a snapshot: below it, reading them is as cheap.
	foldMin = 64
	// trimMax bounds the bytes of one record.
	trimMax = 64 << 20
)

// FoldReport is one look at a chain's trim journal.
type FoldReport struct {
	Records int
	Folded  int // records that a new snapshot says
	Deleted int // records that a snapshot replaced
}

// Fold keeps a chain's trim journal short: many records become one snapshot that
// says all that they said, and one grace later they go. A snapshot takes the number
// right behind the records that it was made from, created once: should a walk have taken
// that number meanwhile, its record is not in the snapshot, and there is none this time.
//
// A journal that is too large for one record, or that keeps losing that race, is rewritten instead.
func (t *Trimmer) Fold(ctx context.Context, chain segment.Chain) (FoldReport, error) {
	old, err := t.graceAgo(ctx)
	if err != nil {
		return FoldReport{}, err
	}
	j, streams, more, err := t.readJournal(ctx, chain)
	r := FoldReport{Records: len(j.records)}
	if err != nil || len(j.records) == 0 {
		return r, errors.Join(err, j.damage)
	}
	replaced, loose := planFold(j.records, old)
	if r.Deleted, err = t.deleteRecords(ctx, j.at, replaced); err != nil || loose < foldMin {
		return r, errors.Join(err, j.damage)
	}
	j.records = slices.DeleteFunc(j.records, func(at trimRecordAt) bool {
		_, found := slices.BinarySearch(replaced, at.key)
		return found
	})
	// A snapshot would claim to replace a damaged record too.
	if j.damage == nil && !more && len(streams) <= j.limits.part {
		snapshot := &segment.TrimRecord{Epoch: chain.Epoch, Shard: chain.Shard, N: j.records[len(j.records)-1].n + 1, Snapshot: true, Streams: streams}
		written, err := t.putSnapshot(ctx, j.at.set.First(), chain, snapshot)
		if written {
			r.Folded = len(j.records)
		}
		if written || err != nil || loose < 2*foldMin {
			return r, err
		}
	}
	deleted, err := t.rewriteJournal(ctx, j, streams, more)
	r.Folded, r.Deleted = deleted, r.Deleted+deleted
	return r, err
}

// readJournal lists a journal and makes its first merge. It starts again if a concurrent rewrite has deleted a listed record.
func (t *Trimmer) readJournal(ctx context.Context, chain segment.Chain) (j *trimJournal, streams []segment.StreamTrim, more bool, err error) {
	for range journalTries {
		j, err = t.openJournal(ctx, chain)
		if err != nil {
			break
		}
		streams, more, err = j.merge(ctx, "")
		if !errors.Is(err, objstore.ErrNotFound) {
			break
		}
	}
	return j, streams, more, err
}

// planFold is pure. replaced are the records before the newest snapshot that is older than a
// grace, in order. loose counts the records after the newest snapshot that are not full.
func planFold(records []trimRecordAt, old time.Time) (replaced []string, loose int) {
	standing := -1
	for i := range records {
		switch at := &records[i]; {
		case at.snapshot && at.modified.Before(old):
			standing, loose = i, 0
		case at.snapshot:
			loose = 0
		case !at.full:
			loose++
		}
	}
	for i := range max(standing, 0) {
		// A walk that stalled for longer than a grace can put a record under a number
		// that was replaced and forgotten: the snapshot does not say it, the next one will.
		if !records[i].modified.After(records[standing].modified) {
			replaced = append(replaced, records[i].key)
		}
	}
	return replaced, loose
}

func (t *Trimmer) deleteRecords(ctx context.Context, at place, keys []string) (int, error) {
	if len(keys) == 0 {
		return 0, nil
	}
	results, err := t.del.TrimRecords(ctx, at.class, keys)
	gone := 0
	for _, res := range results {
		if res.Err == nil {
			gone++
		}
	}
	return gone, errors.Join(err, failures(results))
}

// putSnapshot creates the snapshot at its number, or not at all.
func (t *Trimmer) putSnapshot(ctx context.Context, store *objstore.Store, chain segment.Chain, snapshot *segment.TrimRecord) (written bool, err error) {
	row, err := t.cat.Chain(ctx, chain)
	if err != nil {
		return false, err
	}
	if row.TrimJournal > snapshot.N {
		return false, nil // a walk is past it: its record may be on its way
	}
	body, err := segment.EncodeTrim(snapshot)
	if err != nil {
		return false, err
	}
	_, err = store.PutOnce(ctx, segment.TrimKey(chain, snapshot.N), body, nil)
	if errors.Is(err, objstore.ErrExists) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// Crash here: the snapshot stands under a number that the row calls free, as any
	// record may; the next walk moves past it.
	err = t.cat.AdvanceJournal(ctx, chain, snapshot.N)
	if errors.Is(err, catalog.ErrConflict) {
		err = nil
	}
	return true, err
}
