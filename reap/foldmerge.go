package reap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/segment"
)

// foldLimits count streams.
type foldLimits struct {
	merge int // in memory, at about 200 bytes each
	part  int // in one record, which must stay below trimMax with the longest names
}

var defaultFoldLimits = foldLimits{merge: 100_000, part: 20_000}

// trimRecordAt is a record in the bucket.
type trimRecordAt struct {
	key      string
	n        uint64
	modified time.Time

	// These are set once it has been read.
	read, snapshot, full bool
	first, last          string // stream names
}

// trimJournal is a listing of a chain's trim records.
type trimJournal struct {
	damage error // of a record that the first merge left out; that record stays in the bucket

	chain   segment.Chain
	at      place
	limits  foldLimits
	records []trimRecordAt // by number
	// filter, if set, selects the merged trims that a rewrite keeps.
	filter func([]segment.StreamTrim) ([]segment.StreamTrim, error)
}

func (t *Trimmer) openJournal(ctx context.Context, chain segment.Chain) (j *trimJournal, err error) {
	j = &trimJournal{chain: chain, limits: cmp.Or(t.foldLimits, defaultFoldLimits)}
	if j.at, err = t.placeOf(ctx, chain); err != nil {
		return j, err
	}
	for info, err := range j.at.set.First().List(ctx, segment.TrimPrefix(chain), "") {
		if err != nil {
			return j, fmt.Errorf("trim journal of %s: %w", chain, err)
		}
		// The sweep reports other keys.
		if k, err := segment.ParseKey(info.Key); err == nil && k.Kind == segment.KeyTrim && k.Chain == chain {
			j.records = append(j.records, trimRecordAt{key: info.Key, n: k.N, modified: info.Modified})
		}
	}
	if len(j.records) == 0 {
		return j, nil
	}
	slices.SortFunc(j.records, func(a, b trimRecordAt) int { return cmp.Compare(a.n, b.n) })
	if err := CheckHead(ctx, j.at.set.First(), t.cat, chain); err != nil {
		return j, err
	}
	return j, t.advancePastListed(ctx, j)
}

// advancePastListed marks the listed numbers as used, in case a record's writer failed to. Otherwise
// a new record could get the key of a deleted one, and a delayed delete would then remove it.
func (t *Trimmer) advancePastListed(ctx context.Context, j *trimJournal) error {
	row, err := t.cat.Chain(ctx, j.chain)
	if err != nil {
		return err
	}
	for i := range j.records {
		n := j.records[i].n
		if n < row.TrimJournal {
			continue
		}
		if err := t.cat.AdvanceJournal(ctx, j.chain, n); err != nil && !errors.Is(err, catalog.ErrConflict) {
			return err
		}
	}
	return nil
}

func (j *trimJournal) read(ctx context.Context, at *trimRecordAt) ([]segment.StreamTrim, error) {
	body, _, err := j.at.set.First().ReadAll(ctx, at.key, trimMax)
	if err != nil {
		return nil, fmt.Errorf("trim journal of %s: %w", j.chain, err)
	}
	rec, err := segment.DecodeTrim(body)
	if err == nil && (rec.N != at.n || rec.Chain() != j.chain) {
		err = &segment.CorruptionError{File: at.key, Reason: fmt.Sprintf("it identifies itself as record %d of chain %s", rec.N, rec.Chain())}
	}
	if err != nil {
		return nil, fmt.Errorf("trim journal of %s: %w", j.chain, segment.InFile(err, at.key, 0))
	}
	at.read, at.snapshot, at.full = true, rec.Snapshot, len(rec.Streams) >= j.limits.part
	if n := len(rec.Streams); n > 0 {
		at.first, at.last = rec.Streams[0].Name, rec.Streams[n-1].Name
	}
	return rec.Streams, nil
}

// merge returns the highest trim of each of the first streams after a name, in order, and whether
// there are more. It holds one record at a time.
func (j *trimJournal) merge(ctx context.Context, after string) (_ []segment.StreamTrim, more bool, _ error) {
	streams := map[string]segment.StreamTrim{}
	var end string // if more, the first name that is left out
	for i := range j.records {
		at := &j.records[i]
		if at.read && (at.last <= after || more && at.first >= end) {
			continue
		}
		trims, err := j.read(ctx, at)
		if objread.IsDamaged(err) && !at.read {
			j.damage = err
			continue
		}
		if err != nil {
			return nil, false, err
		}
		for _, s := range trims {
			if have, ok := streams[s.Name]; s.Name <= after || more && s.Name >= end || ok && s.LiveFrom.Less(have.LiveFrom) {
				continue
			}
			if streams[s.Name] = s; len(streams) > j.limits.merge {
				rest := slices.Sorted(maps.Keys(streams))[j.limits.merge*4/5:]
				for _, name := range rest {
					delete(streams, name)
				}
				end, more = rest[0], true
			}
		}
	}
	j.records = slices.DeleteFunc(j.records, func(at trimRecordAt) bool { return !at.read })
	return slices.SortedFunc(maps.Values(streams), func(a, b segment.StreamTrim) int { return strings.Compare(a.Name, b.Name) }), more, nil
}

// rewriteJournal writes a journal's streams as new records, starting with the result of its first
// merge, and then deletes the listed ones. No new record is marked as a snapshot, because a
// released auditor would delete the parts before it.
func (t *Trimmer) rewriteJournal(ctx context.Context, j *trimJournal, streams []segment.StreamTrim, more bool) (deleted int, err error) {
	for {
		var after string
		if more {
			// Only the last part may be short, so that the next fold does not count the others.
			if n := len(streams) / j.limits.part * j.limits.part; n > 0 {
				streams = streams[:n]
			}
			after = streams[len(streams)-1].Name
		}
		if j.filter != nil {
			if streams, err = j.filter(streams); err != nil {
				return 0, err
			}
		}
		for part := range slices.Chunk(streams, j.limits.part) {
			if err := putNext(ctx, t.cat, j.at.set.First(), j.chain, part); err != nil {
				return 0, err
			}
		}
		if !more {
			break
		}
		if streams, more, err = j.merge(ctx, after); err != nil {
			return 0, err
		}
	}
	// A crash here leaves each trim recorded twice, until the next fold.
	keys := make([]string, len(j.records))
	for i := range j.records {
		keys[i] = j.records[i].key
	}
	deleted, err = t.deleteRecords(ctx, j.at, keys)
	return deleted, errors.Join(err, j.damage)
}
