package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// The catalog does not record the size of a footer. These are typical for its fixed part with the
// trailer, and for each chunk's entry.
const (
	footerBytes      = 110
	footerEntryBytes = 45
)

// A pack or a slot has a ref for each of its streams, so one query sums fewer of them.
const sharedObjectsPage = 64

// BucketUsage divides the bytes of all buckets into four parts.
type BucketUsage struct {
	Time    time.Time    `json:"time"`
	Live    Stored       `json:"live"`
	Deleted DeletedUsage `json:"deleted"`
	// Copies is the slots that are already compacted, and those in the further buckets of a set.
	Copies Stored `json:"second_copies"`
	// Metadata is the footers of objects, and the records that an auditor listed at RecordsMeasured.
	Metadata        Stored    `json:"metadata"`
	RecordsMeasured time.Time `json:"records_measured,omitzero"`
	Total           Stored    `json:"total"`
}

// DeletedUsage is the deleted rows and the replaced objects that are still stored.
type DeletedUsage struct {
	Stored
	Removal
	// The deadlines are when an auditor is due to delete or rewrite the first and the last object.
	NextDeadline time.Time `json:"next_deadline,omitzero"`
	LastDeadline time.Time `json:"last_deadline,omitzero"`
	// UnscheduledBytes have no deadline yet.
	UnscheduledBytes int64 `json:"unscheduled_bytes,omitempty"`
	// UnmeasuredObjects have no known size, and count as the average of the measured ones, if any.
	UnmeasuredObjects int64 `json:"unmeasured_objects,omitempty"`
}

// addRewritten adds deleted bytes whose removal starts at a deadline.
func (s *bucketScan) addRewritten(bytes int64, deadline time.Time) {
	s.addDeleted(bytes, deadline, s.schedule.LeavesBy(deadline))
}

func (s *bucketScan) addDeleted(bytes int64, deadline, leavesBy time.Time) {
	if bytes <= 0 {
		return
	}
	d := &s.Deleted
	d.addBytes(bytes)
	if deadline.IsZero() || !deadline.Before(catalog.Parked) {
		d.UnscheduledBytes += bytes
		return
	}
	d.add(leavesBy, s.Time)
	d.NextDeadline = earlierDeadline(d.NextDeadline, deadline.UTC())
	if deadline.After(d.LastDeadline) {
		d.LastDeadline = deadline.UTC()
	}
}

// bucketScan visits the objects that the catalog knows, in key order.
type bucketScan struct {
	BucketUsage
	cat      catalog.Catalog
	schedule Schedule
	grace    time.Duration
	measured measuredSizes
	// unrecorded means that no auditor has run since a rebuild, so deleted rows have neither a ref nor a dead-bytes record.
	unrecorded bool

	dead         []catalog.DeadObject
	reaps, trims *keyCursor[catalog.Marker]
	slotRefs     *keyCursor[catalog.ObjectSize]
}

// ReadBucketUsage adds all else that the buckets hold to the live data. It reads only the catalog.
// Its pages are separate snapshots, so an object that is rewritten meanwhile can be miscounted.
func ReadBucketUsage(ctx context.Context, cat catalog.Catalog, live Stored) (*BucketUsage, error) {
	s := bucketScan{
		cat: cat, slotRefs: objectCursor(cat, segment.SegPrefix, sharedObjectsPage),
		reaps: markerCursor(cat, catalog.DutyReapCheck), trims: markerCursor(cat, catalog.DutyTrimCheck),
	}
	if err := s.run(ctx); err != nil {
		return nil, fmt.Errorf("read the sizes of objects: %w", err)
	}
	s.Live, s.RecordsMeasured = live, s.measured.RecordsAt
	s.Metadata.addBytes(s.measured.RecordBytes)
	s.Total.addBytes(s.Live.Bytes + s.Deleted.Bytes + s.Copies.Bytes + s.Metadata.Bytes)
	return &s.BucketUsage, nil
}

func (s *bucketScan) run(ctx context.Context) (err error) {
	if s.dead, err = catalog.DeadObjects(ctx, s.cat, ""); err != nil {
		return err
	}
	schedule, err := readScheduleOf(ctx, s.cat, s.dead)
	if err != nil {
		return err
	}
	s.schedule, s.Time, s.grace = schedule, schedule.Now, schedule.readGrace.Deleting(schedule.Now, catalog.DefaultReadGrace)
	if _, err := statetable.Load(ctx, s.cat, measuredSizesKey, &s.measured); err != nil {
		return err
	}
	if err := s.addSettled(ctx, segment.ObjPrefix, usagePage); err != nil {
		return err
	}
	if err := s.addSettled(ctx, segment.PackPrefix, sharedObjectsPage); err != nil {
		return err
	}
	generation, err := catalog.Generation(ctx, s.cat)
	if err != nil {
		return err
	}
	s.unrecorded = generation > 0 && s.measured.RecordsAt.IsZero()
	err = s.addChains(ctx)
	return cmp.Or(err, s.reaps.err, s.trims.err, s.slotRefs.err)
}

// addSettled adds the stream objects or the packs. Each has a ref, a reap-check or both.
func (s *bucketScan) addSettled(ctx context.Context, prefix string, page int) error {
	sizes := s.measured.Objects[prefix]
	average := sizes.average()
	addUnreferenced := func(m *catalog.Marker) {
		size, known := sizes[hashKey(m.ID)]
		if !known {
			size = max(average, s.deadIn(m.ID).Bytes)
			s.Deleted.UnmeasuredObjects++
		}
		deadline := m.Due
		if !m.Confirmed { // a second check follows
			deadline = deadline.Add(s.grace)
		}
		s.addDeleted(size, deadline, deadline.Add(erasure.CheckTime(s.grace)))
	}
	objects := objectCursor(s.cat, prefix, page)
	objects.each(ctx, prefix, func(o *catalog.ObjectSize) {
		s.reaps.through(ctx, prefix, o.Key, func(m *catalog.Marker) {
			if m.ID != o.Key {
				addUnreferenced(m)
			}
		})
		s.addReferenced(o, s.deadIn(o.Key), sizes[hashKey(o.Key)])
	})
	s.reaps.each(ctx, prefix, addUnreferenced)
	return objects.err
}

func (s *bucketScan) findDead(key string) (index int, found bool) {
	return slices.BinarySearchFunc(s.dead, key, func(o catalog.DeadObject, key string) int { return cmp.Compare(o.Key, key) })
}

func (s *bucketScan) deadIn(key string) catalog.DeadBytes {
	if i, found := s.findDead(key); found {
		return s.dead[i].DeadBytes
	}
	return catalog.DeadBytes{}
}

func (s *bucketScan) deadUnder(prefix string) []catalog.DeadObject {
	from, _ := s.findDead(prefix)
	to, _ := s.findDead(prefix + afterKeys)
	return s.dead[from:to]
}

// addReferenced adds what a settled object has besides its live rows. measured is 0 if it is unknown.
func (s *bucketScan) addReferenced(o *catalog.ObjectSize, dead catalog.DeadBytes, measured int64) {
	footer := footerBytes + footerEntryBytes*o.Chunks
	data := max(o.End, o.LiveBytes+dead.Bytes)
	if measured > 0 {
		data = max(o.End, measured-footer)
		footer = max(measured-data, 0)
	}
	s.Metadata.addBytes(footer)
	s.addRewritten(data-o.LiveBytes, dead.Deadline)
}
