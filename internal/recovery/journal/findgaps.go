package journal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Gap is a record that a rebuild would need, and could not read. A checkpoint replaces it.
type Gap struct {
	// Key is segment.JournalPrefix if every checkpoint is gone.
	Key string
	Why string
}

// FindGaps reads the newest complete checkpoint and the entries after it, up to concurrency records at
// once. It changes nothing, and is safe while others write.
func (j *Journal) FindGaps(ctx context.Context, concurrency int) ([]Gap, error) {
	if j.store == nil {
		return nil, nil
	}
	first, err := j.scanForGaps(ctx, concurrency)
	if err != nil {
		return nil, err
	}
	if len(first) == 0 {
		return nil, nil
	}
	// A listing can miss a record that is written during it, and a checkpoint can delete one that it has.
	// Neither affects the same record twice.
	second, err := j.scanForGaps(ctx, concurrency)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(second, func(g Gap) bool { return !slices.Contains(first, g) }), nil
}

// listedRecord is what a search for gaps keeps of a record.
type listedRecord struct {
	segment.Key
	valid bool
	parts int
	after []uint64
}

// listedEntry is the listed records of one entry, in order.
type listedEntry []*listedRecord

func (e listedEntry) last() *listedRecord { return e[len(e)-1] }

func (e listedEntry) complete() bool {
	return e.last().parts == len(e) && !slices.ContainsFunc(e, func(r *listedRecord) bool { return !r.valid })
}

// gap names the first record that an incomplete entry lacks.
func (e listedEntry) gap() Gap {
	for i, r := range e {
		if !r.valid {
			return Gap{r.String(), "this journal record is corrupt"}
		}
		if r.ID != segment.ID(i) {
			return missingRecord(entryOf(r.Key), i)
		}
	}
	return missingRecord(entryOf(e[0].Key), len(e))
}

func missingRecord(id witness.Entry, part int) Gap {
	return Gap{segment.JournalKey(id.Generation, id.Number, uint32(part)), "this journal record was written, but is not in the bucket"}
}

func (j *Journal) scanForGaps(ctx context.Context, concurrency int) (gaps []Gap, _ error) {
	// These come before the listing, so that what they show had been stored by then.
	links, err := j.newestLinks(ctx)
	if err != nil {
		return nil, err
	}
	progress, _, err := j.readProgress(ctx)
	if err != nil {
		return nil, err
	}
	entries, err := j.readNeeded(ctx, concurrency)
	if err != nil {
		return nil, err
	}
	byID := map[witness.Entry]listedEntry{}
	for _, e := range entries {
		byID[entryOf(e[0].Key)] = e
		links.Add(e.last().Key, e.last().parts, e.complete())
		for _, r := range e {
			links.Name(r.Revision, r.after...)
			if !r.valid {
				links.Corrupt(r.Key)
			}
		}
	}
	absent, incomplete := links.Gaps()
	for _, id := range absent {
		gaps = append(gaps, missingRecord(id, 0))
	}
	for _, id := range incomplete {
		gaps = append(gaps, byID[id].gap())
	}
	if len(gaps) == 0 && links.base == (witness.Entry{}) && !progress.Checkpointed.IsZero() {
		gaps = append(gaps, Gap{segment.JournalPrefix, "the journal's checkpoint was written, but is not in the bucket"})
	}
	return gaps, nil
}

// newestLinks returns the entries that the witness or the catalog names, because no later entry does yet.
func (j *Journal) newestLinks(ctx context.Context) (*Links, error) {
	mark, err := witness.Read(ctx, j.classes)
	if err != nil && !objread.IsDamaged(err) {
		return nil, err
	}
	generation, err := catalog.Generation(ctx, j.cat)
	if err != nil {
		return nil, err
	}
	unlinked, err := catalog.AllState(ctx, j.cat, unlinkedPrefix)
	if err != nil {
		return nil, err
	}
	links := new(Links)
	links.Name(mark.Entry().Generation, mark.Entry().Number)
	for _, r := range unlinked {
		if n, err := strconv.ParseUint(strings.TrimPrefix(r.Key, unlinkedPrefix), 10, 64); err == nil {
			links.Name(generation, n)
		}
	}
	return links, nil
}

// readNeeded returns the newest complete checkpoint and every entry after it, oldest first.
func (j *Journal) readNeeded(ctx context.Context, concurrency int) ([]listedEntry, error) {
	entries, err := j.listEntries(ctx)
	if err != nil {
		return nil, err
	}
	var decoding sync.Mutex // a decoded record is many times its stored size
	unread := len(entries)
	for from := unread - 1; from >= 0; from-- {
		if from > 0 && entries[from].last().ID != CheckpointPart {
			continue
		}
		records := slices.Values(slices.Concat(entries[from:unread]...))
		if err := objcopy.Each(ctx, concurrency, records, func(ctx context.Context, r *listedRecord) error { return j.readListed(ctx, r, &decoding) }); err != nil {
			return nil, err
		}
		if unread = from; entries[from].complete() {
			break
		}
	}
	return entries[unread:], nil
}

// listEntries omits exports. A rebuild stores one only to resume, and ends with a checkpoint.
func (j *Journal) listEntries(ctx context.Context) (entries []listedEntry, _ error) {
	records, _, err := j.list(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(records, func(a, b objstore.Info) int { return strings.Compare(a.Key, b.Key) })
	for i := range records {
		k, _ := segment.ParseKey(records[i].Key) // list has parsed it
		if IsExport(k) {
			continue
		}
		if n := len(entries); n == 0 || entryOf(entries[n-1][0].Key) != entryOf(k) {
			entries = append(entries, nil)
		}
		entries[len(entries)-1] = append(entries[len(entries)-1], &listedRecord{Key: k})
	}
	return entries, nil
}

// readListed leaves a record invalid if it is corrupt or gone.
func (j *Journal) readListed(ctx context.Context, r *listedRecord, decoding *sync.Mutex) error {
	body, _, err := j.store.ReadAll(ctx, r.String(), MaxRecordBytes)
	if objread.IsDamaged(err) || errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	decoding.Lock()
	defer decoding.Unlock()
	record, err := Decode(body)
	if objread.IsDamaged(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r, err)
	}
	r.valid, r.parts, r.after = true, record.Parts, record.After
	return nil
}
