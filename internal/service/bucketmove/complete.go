package bucketmove

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/witness"
	"github.com/strandline/strandline/internal/storage/objcopy"
	"github.com/strandline/strandline/internal/storage/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// journalReads bounds the records that are in memory at once.
const journalReads = 16

// finalCheck compares a finished copy with evidence other than the old bucket's listing. Nothing may write meanwhile.
type finalCheck struct {
	from, to    *objstore.Store
	concurrency int
	copied      listing
}

// checkComplete fails if the new bucket lacks an object that the catalog or the journal names.
//
// It does not copy such an object by name. A store that omits it may also omit records that nothing names.
func checkComplete(ctx context.Context, cat check.Catalog, from, to *objstore.Store, concurrency int) error {
	c := &finalCheck{from: from, to: to, concurrency: concurrency, copied: listing{}}
	err := eachObject(ctx, to, func(o objstore.Info) error {
		c.copied[o.Key] = version{}
		return nil
	})
	if err != nil {
		return err
	}
	keys, err := c.linkedRecords(ctx)
	if err != nil {
		return err
	}
	var onlyCopies []string
	err = check.Named(ctx, cat, func(o check.NamedObject) {
		if c.isCopied(o.Key) {
			return
		}
		keys = append(keys, o.Key)
		if o.OnlyCopy {
			onlyCopies = append(onlyCopies, o.Key)
		}
	})
	if err != nil {
		return fmt.Errorf("read the catalog's objects: %w", err)
	}
	return c.require(ctx, keys, onlyCopies)
}

func (c *finalCheck) isCopied(key string) bool {
	_, copied := c.copied[key]
	return copied
}

// require fails if only the old bucket has one of the keys, or if neither has one of onlyCopies.
func (c *finalCheck) require(ctx context.Context, keys, onlyCopies []string) error {
	originals, err := objcopy.Search{Store: c.from, Concurrency: c.concurrency}.Find(ctx, objcopy.Leads{Keys: keys}, c.isCopied)
	if err != nil {
		return err
	}
	copies, err := objcopy.Search{Store: c.to, Concurrency: c.concurrency}.Lookup(ctx, slices.Concat(originals, onlyCopies))
	if err != nil {
		return err
	}
	for _, o := range copies {
		c.copied[o.Key] = version{}
	}
	if omitted := slices.DeleteFunc(originals, c.isCopied); len(omitted) > 0 {
		return omitsError(c.from, int64(len(omitted)), omitted[0])
	}
	if lost := slices.DeleteFunc(onlyCopies, c.isCopied); len(lost) > 0 {
		return lacksError(c.from, lost[0])
	}
	return nil
}

// linkedRecords returns the journal records that the witness and the copied records name.
func (c *finalCheck) linkedRecords(ctx context.Context) (keys []string, _ error) {
	mark, err := witness.Read(ctx, asStandard(c.from))
	if err != nil {
		return nil, err
	}
	keys = []string{segment.JournalKey(mark.Entry().Generation, mark.Entry().Number, 0)}
	records := slices.DeleteFunc(c.copied.keys(), func(key string) bool { return !strings.HasPrefix(key, segment.JournalPrefix) })
	var decoding sync.Mutex // a decoded record is many times its stored size
	err = objcopy.Each(ctx, min(cmp.Or(c.concurrency, journalReads), journalReads), slices.Values(records), func(ctx context.Context, key string) error {
		k, _ := segment.ParseKey(key)
		if k.Kind != segment.KeyJournal {
			return nil
		}
		body, _, err := c.to.ReadAll(ctx, key, journal.MaxRecordBytes)
		if err != nil {
			return fmt.Errorf("read %s in %s: %w", key, c.to.Name(), err)
		}
		decoding.Lock()
		defer decoding.Unlock()
		record, err := journal.Decode(body)
		if objread.IsDamaged(err) { // so was its original, and it names nothing
			return nil
		}
		if err != nil {
			return err
		}
		keys = append(keys, linksOf(k, record)...)
		return nil
	})
	return keys, err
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

func omitsError(store *objstore.Store, count int64, key string) error {
	return fmt.Errorf("%w: a copy of %s would lack %s, such as %s; %s", objcopy.ErrOmitted, store.Name(), printable.Count(count, "live object"), key, objcopy.OmittedAdvice)
}

func lacksError(store *objstore.Store, key string) error {
	return fmt.Errorf("%w: %s lacks %s, which the catalog references; if the deployment has moved already, keep using that bucket as --store; "+
		"otherwise run strandline fsck and repair the damage first (see docs/recovery.md)", check.ErrNotMine, store.Name(), key)
}
