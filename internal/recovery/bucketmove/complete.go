package bucketmove

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// finalCheck compares a finished copy with evidence other than the old bucket's listing. Nothing may write meanwhile.
type finalCheck struct {
	from, to    *objstore.Store
	concurrency int
	copied      listing
}

// checkComplete fails if the new bucket lacks an object that the catalog or the journal names.
//
// It does not copy such an object by name. A store that omits it may also omit records that nothing names.
func checkComplete(ctx context.Context, cat catalog.Catalog, from, to *objstore.Store, concurrency int) error {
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
func (c *finalCheck) linkedRecords(ctx context.Context) ([]string, error) {
	mark, err := witness.Read(ctx, asStandard(c.from))
	if err != nil {
		return nil, err
	}
	keys, err := check.JournalLinks(ctx, c.copied.keys(), c.concurrency, func(ctx context.Context, key string) ([]byte, error) {
		body, _, err := c.to.ReadAll(ctx, key, journal.MaxRecordBytes)
		if err != nil {
			return nil, fmt.Errorf("read %s in %s: %w", key, c.to.Name(), err)
		}
		return body, nil
	})
	return append(keys, segment.JournalKey(mark.Entry().Generation, mark.Entry().Number, 0)), err
}

func omitsError(store *objstore.Store, count int64, key string) error {
	return fmt.Errorf("%w: a copy of %s would lack %s, such as %s; %s", objcopy.ErrOmitted, store.Name(), printable.Count(count, "live object"), key, objcopy.OmittedAdvice)
}

func lacksError(store *objstore.Store, key string) error {
	return fmt.Errorf("%w: %s lacks %s, which the catalog references; if the deployment has moved already, keep using that bucket as --store; "+
		"otherwise run strandline fsck and repair the damage first (see docs/recovery.md)", check.ErrNotMine, store.Name(), key)
}
