package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// journalReads bounds the records that are in memory at once.
	journalReads = 16
	// entryNumbersTried is how many of the newest entry numbers a search tries. Only the entries of
	// acknowledged changes are linked, and the numbers have too many gaps to try them all.
	entryNumbersTried = 256
)

// JournalLinks returns the keys of the journal records that the listed records name, which need not exist.
// listed must be sorted. read returns nil for a record that is to be skipped.
func JournalLinks(ctx context.Context, listed []string, concurrency int, read func(context.Context, string) ([]byte, error)) (keys []string, _ error) {
	if concurrency < 1 || concurrency > journalReads {
		concurrency = journalReads
	}
	var decoding sync.Mutex // a decoded record is many times its stored size
	err := objcopy.Each(ctx, concurrency, slices.Values(listed), func(ctx context.Context, key string) error {
		k, _ := segment.ParseKey(key)
		if k.Kind != segment.KeyJournal || hasListedSuccessor(listed, k) {
			return nil
		}
		body, err := read(ctx, key)
		if err != nil {
			return err
		}
		decoding.Lock()
		defer decoding.Unlock()
		record, err := journal.Decode(body)
		if objread.IsDamaged(err) { // it names nothing
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		keys = append(keys, linksOf(k, record)...)
		return nil
	})
	return keys, err
}

// hasListedSuccessor reports whether the next record of an entry is listed. It names all that this one does.
func hasListedSuccessor(listed []string, k segment.Key) bool {
	_, found := slices.BinarySearch(listed, segment.JournalKey(k.Revision, k.N, uint32(k.ID)+1))
	return found && k.ID != journal.CheckpointPart
}

// linksOf returns the keys of the other records of an entry, and of the entries that it follows.
func linksOf(k segment.Key, record *journal.Record) (keys []string) {
	for _, number := range record.After {
		keys = append(keys, segment.JournalKey(k.Revision, number, 0))
	}
	if isLast := record.Parts > 0; !isLast {
		return append(keys, segment.JournalKey(k.Revision, k.N, uint32(k.ID)+1), segment.JournalKey(k.Revision, k.N, journal.CheckpointPart))
	}
	if record.Parts > 1 {
		keys = append(keys, segment.JournalKey(k.Revision, k.N, 0))
	}
	return keys
}

// journalKeys returns the journal records that the catalog, the witness or a listed record may name.
func (w *walk) journalKeys(ctx context.Context, at place, listed []string) ([]string, error) {
	keys, err := w.newestEntries(ctx)
	if errors.Is(err, catalog.ErrNotFound) { // this catalog has written no entry
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the journal's last number: %w", err)
	}
	mark, err := witness.Read(ctx, w.classes)
	if err != nil && !objread.IsDamaged(err) {
		return nil, err
	}
	linked, err := JournalLinks(ctx, listed, w.cfg.Concurrency, func(ctx context.Context, key string) ([]byte, error) {
		body, _, err := at.store.ReadAll(ctx, key, journal.MaxRecordBytes)
		if err == nil {
			return body, nil
		}
		if objread.IsDamaged(err) || errors.Is(err, objstore.ErrNotFound) { // a checkpoint may have replaced it
			return nil, nil
		}
		return nil, passed(w.pass(ctx, at, key, err))
	})
	return append(slices.Concat(keys, linked), segment.JournalKey(mark.Entry().Generation, mark.Entry().Number, 0)), err
}

// journalGaps reports the records that a rebuild would miss. One that only the listing omits is reported as that.
func (w *walk) journalGaps(ctx context.Context) error {
	gaps, err := journal.New(w.cat, w.classes).FindGaps(ctx, min(w.cfg.Concurrency, journalReads))
	if refused(err) && w.report.UnreadableTotal > 0 { // the walk of the bucket has read the same records
		return nil
	}
	if err != nil {
		return fmt.Errorf("check the recovery journal: %w", err)
	}
	for _, gap := range gaps {
		isUnlisted := func(u UnlistedItem) bool { return strings.HasPrefix(u.Key, gap.Key) }
		if !slices.ContainsFunc(w.report.Unlisted, isUnlisted) {
			bucket := w.classes[string(segment.ClassStandard)].First().Name()
			w.rotten(RottenItem{Key: gap.Key, Bucket: bucket, Why: gap.Why + ", so a rebuild could bring back deleted rows or lose settings"})
		}
	}
	return nil
}

// newestEntries returns a key that each of the newest entry numbers has, if it is that of a change or of a checkpoint.
func (w *walk) newestEntries(ctx context.Context) (keys []string, _ error) {
	number, err := w.cat.GetState(ctx, journal.NumberKey)
	if err != nil {
		return nil, err
	}
	generation, err := catalog.Generation(ctx, w.cat)
	for n := max(1, number.Version-entryNumbersTried+1); n <= number.Version; n++ {
		keys = append(keys, segment.JournalKey(generation, uint64(n), 0), segment.JournalKey(generation, uint64(n), journal.CheckpointPart))
	}
	return keys, err
}
