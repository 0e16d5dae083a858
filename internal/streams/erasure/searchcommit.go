package erasure

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	// MaxSearchKeys bounds the state records. A page has at least 160 bytes on average, unless it is a search's only one.
	MaxSearchKeys = 200_000
	// keptSearches and keptSearchBytes bound the searches. The oldest are dropped.
	keptSearches    = 10_000
	keptSearchBytes = 16 << 20
	// maxSearchBytes, enough for over 500,000 streams, leaves half of a commit to the positions.
	maxSearchBytes = MaxCommitBytes / 2
	// streamsPerPage keeps pages small, so that a search rewrites little if few streams have changed.
	streamsPerPage = 32
	maxSearchPages = 256
	// searchKeysDroppedAtOnce keeps the changes of one transaction below catalog.MaxPage.
	searchKeysDroppedAtOnce = 2000
)

// searchCommit is one call of PrepareSearches.
type searchCommit struct {
	cat     catalog.Catalog
	head    searchHead
	changes []catalog.StateChange
}

// PrepareSearches returns the conditional changes that store the searches of an erasure at a time.
// An erasure by position has none. After catalog.ErrConflict, prepare again.
func PrepareSearches(ctx context.Context, cat catalog.Catalog, at time.Time, records []SearchRecord) ([]catalog.StateChange, error) {
	c := &searchCommit{cat: cat}
	version, err := statetable.Load(ctx, cat, searchHeadKey, &c.head)
	if err != nil {
		return nil, err
	}
	if version == 0 {
		c.head.Since = at
	}
	before := c.head
	if c.head.Records >= keptSearches || c.head.Bytes >= keptSearchBytes {
		if err := c.dropOldest(ctx, records); err != nil {
			return nil, err
		}
	}
	for _, r := range records {
		if err := c.replace(ctx, r); err != nil {
			return nil, err
		}
	}
	if version != 0 && len(c.changes) == 0 && c.head == before {
		return nil, nil
	}
	// Every other change depends on the head's version.
	value, err := json.Marshal(c.head)
	if err != nil {
		return nil, err
	}
	return append(c.changes, catalog.StateChange{Key: searchHeadKey, Value: value, Expect: version}), nil
}

func (c *searchCommit) put(key string, value []byte) {
	c.changes = append(c.changes, catalog.StateChange{Key: key, Value: value, Expect: catalog.AnyVersion})
}

func (c *searchCommit) delete(keys ...string) {
	for _, key := range keys {
		c.changes = append(c.changes, catalog.StateChange{Key: key, Expect: catalog.AnyVersion, Delete: true})
	}
}

func (c *searchCommit) noteDropped(at time.Time) {
	if at.After(c.head.Dropped) {
		c.head.Dropped = at
	}
}

// replace writes only the pages that differ from those of the selection's earlier search.
func (c *searchCommit) replace(ctx context.Context, r SearchRecord) error {
	earlier := SearchRecord{Selection: r.Selection}
	version, err := statetable.Load(ctx, c.cat, searchRecordKey(r.Selection), &earlier)
	if err != nil {
		return err
	}
	if earlier.At.After(r.At) {
		now, err := c.cat.Now(ctx)
		if err != nil {
			return err
		}
		if concurrent := !earlier.At.After(now); concurrent { // otherwise the clock was set back
			return nil
		}
	}
	pages := r.encodePages()
	if r.Bytes > maxSearchBytes {
		c.noteDropped(r.At)
		return nil
	}
	stored, err := statetable.GetStates(ctx, c.cat, earlier.pageKeys())
	if err != nil {
		return fmt.Errorf("read the record of an earlier search: %w", err)
	}
	for i, key := range r.pageKeys() {
		if !bytes.Equal(stored[key].Value, pages[i]) {
			c.put(key, pages[i])
		}
	}
	c.delete(earlier.pageKeys()[min(r.Pages, earlier.Pages):]...)
	value, err := json.Marshal(&r)
	if err != nil {
		return err
	}
	c.put(searchRecordKey(r.Selection), value)
	if version == 0 {
		c.head.Records++
	}
	c.head.Bytes += r.Bytes - earlier.Bytes
	return nil
}

// encodePages also sets Pages and Bytes.
func (r *SearchRecord) encodePages() [][]byte {
	r.Pages = 1
	for r.Pages*streamsPerPage < len(r.Streams) && r.Pages < maxSearchPages {
		r.Pages *= 2
	}
	pages := make([][]byte, r.Pages)
	for i := range pages {
		pages[i] = []byte{searchPageVersion}
	}
	for _, tag := range slices.Sorted(maps.Keys(r.Streams)) {
		i := uint64(tag) % uint64(r.Pages)
		pages[i] = appendSearched(pages[i], tag, r.Streams[tag])
	}
	const chainBytes = 64 // in JSON
	r.Bytes = len(r.Chains) * chainBytes
	for _, page := range pages {
		r.Bytes += len(page)
	}
	return pages
}

// dropOldest makes room for many searches, because it reads every record. It skips those that are being replaced.
func (c *searchCommit) dropOldest(ctx context.Context, replaced []SearchRecord) error {
	stored, err := catalog.AllState(ctx, c.cat, searchRecordKeys)
	if err != nil {
		return fmt.Errorf("list the records of searches: %w", err)
	}
	all := make([]SearchRecord, len(stored))
	for i := range stored {
		if all[i], err = decodeSearchRecord(stored[i].Key, stored[i].Value); err != nil {
			return err
		}
	}
	slices.SortStableFunc(all, func(a, b SearchRecord) int { return a.At.Compare(b.At) })
	for _, r := range all {
		hasRoom := c.head.Records <= keptSearches*9/10 && c.head.Bytes <= keptSearchBytes*9/10
		if hasRoom || len(c.changes) >= searchKeysDroppedAtOnce {
			break
		}
		if slices.ContainsFunc(replaced, func(newer SearchRecord) bool { return newer.Selection == r.Selection }) {
			continue
		}
		c.delete(append(r.pageKeys(), searchRecordKey(r.Selection))...)
		c.noteDropped(r.At)
		c.head.Records, c.head.Bytes = c.head.Records-1, c.head.Bytes-r.Bytes
	}
	return nil
}
