package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// RecordDeletion has the arguments and the results of one DeleteRecords.
type RecordDeletion struct {
	Partition
	Before int64
	// FromImporter means that an importer repeats what its source has deleted.
	FromImporter bool
	Start        int64
	Err          error
}

// finalDelete is a partition's latest DeleteRecords that succeeded in this term, and is therefore in the
// journal. The catalog cannot show that, because a request can fail between its commit and its entry.
type finalDelete struct {
	topicID  string
	before   int64
	stranded bool // it also covered the rows that await salvage
}

// partitionDelete is a RecordDeletion in progress.
type partitionDelete struct {
	*RecordDeletion
	open    *partition
	topicID string
	view    partitionView
	// latest is the end offset when appends were first paused. A restarted request keeps later records.
	latest *int64
	// limit replaces Before if later records must stay for now. The request then fails after its trim.
	limit *int64
	// keep is the first position to keep. It is zero if the records are deleted already.
	keep segment.Pos
}

// offset returns the first offset to keep.
func (d *partitionDelete) offset() int64 {
	switch {
	case d.limit != nil:
		return *d.limit
	case d.Before != Latest:
		return d.Before
	case d.latest != nil:
		return *d.latest
	}
	return d.view.end.Next
}

// final returns what earlier requests have deleted permanently.
func (d *partitionDelete) final() finalDelete {
	if last := d.open.deleted.Load(); last != nil && last.topicID == d.topicID {
		return *last
	}
	return finalDelete{}
}

// needsAllRows is true if the request may cover records with acks=1, which are acknowledged before they are visible.
func (d *partitionDelete) needsAllRows() bool {
	return d.Before == Latest || d.Before > d.view.end.Next
}

func (d *partitionDelete) deletesMore() bool { return d.offset() > d.final().before }

// checkRefill refuses to trim behind lost rows that the importer has yet to copy again. They have
// later offsets, and their loss would no longer be reported if the import were abandoned.
func (d *partitionDelete) checkRefill() error {
	refilling := d.view.end.AwaitsRefill() && d.open.record.Load().copying() // an ended import leaves the cached end unchanged
	if !refilling || d.FromImporter || d.Before == Latest || !d.deletesMore() {
		return nil
	}
	return fmt.Errorf("%w: the importer is copying lost records of %q again; repeat the request once it has caught up, or after the import",
		topic.ErrImporting, d.view.stream)
}

// partitionDeletes is some partitions of one request.
type partitionDeletes []*partitionDelete

// each runs a step concurrently for those that have not failed.
func (all partitionDeletes) each(ctx context.Context, step func(context.Context, *partitionDelete) error) {
	inParallel(ctx, all, func(ctx context.Context, d *partitionDelete) {
		defer confinePanic(&d.Err)
		if d.Err == nil {
			d.Err = step(ctx, d)
		}
	})
}

// inParallel gives each of up to maxLookups workers a fixed share, so that a simulated run can be repeated.
func inParallel[T any](ctx context.Context, items []T, do func(context.Context, T)) {
	if len(items) == 1 {
		do(ctx, items[0])
		return
	}
	var workers sync.WaitGroup
	for first := range min(len(items), maxLookups) {
		workers.Go(func() {
			ctx := wakeup.Of(ctx).Start(ctx, strconv.Itoa(first))
			wakeup.Yield(ctx)
			for i := first; i < len(items); i += maxLookups {
				do(ctx, items[i])
			}
		})
	}
	workers.Wait()
}

// DeleteRecords permanently deletes the records before an offset, or all for Latest. It returns
// the partition's first offset.
func (s *Session) DeleteRecords(ctx context.Context, p Partition, before int64) (start int64, _ error) {
	r := &RecordDeletion{Partition: p, Before: before}
	s.DeleteRecordsOf(ctx, []*RecordDeletion{r})
	return r.Start, r.Err
}

// DeleteRecordsOf is DeleteRecords for many partitions, which share uploads and journal entries.
// It fills in the results.
func (s *Session) DeleteRecordsOf(ctx context.Context, requests []*RecordDeletion) {
	all := s.openDeletes(ctx, requests)
	s.awaitConsumers(ctx, all)
	all.each(ctx, readView)
	s.inSession(ctx, where(active(all), (*partitionDelete).needsAllRows), s.includeUnpublished)
	for _, d := range all {
		if d.Err == nil && d.view.end.Next == 0 { // a topic's deletion restarts the offsets before it deletes the rows
			d.Err = s.checkSameTopic(ctx, d.open)
		}
		if d.offset() < 0 || d.offset() > d.view.end.Next {
			d.Err = cmp.Or(d.Err, d.view.outOfRange(d.offset()))
		}
		d.Err = cmp.Or(d.Err, d.checkRefill())
	}
	trimming := where(active(all), (*partitionDelete).deletesMore)
	s.finishDeletes(ctx, where(all, func(d *partitionDelete) bool { return !d.deletesMore() })) // first, in case time runs out
	for page := range slices.Chunk(trimming, topic.Page) {
		s.deleteRecordsIn(ctx, page)
	}
}

// deleteRecordsIn first deletes in the partitions that can be searched together. The others follow in
// rounds that double in size, so that a request that times out leaves less for its retry.
func (s *Session) deleteRecordsIn(ctx context.Context, all partitionDeletes) {
	var left partitionDeletes
	s.inSession(ctx, all, func(ctx context.Context, all partitionDeletes) error {
		mayStrand, err := s.prepareTrims(ctx, all)
		if err != nil {
			return err
		}
		if left, err = s.seekTogether(ctx, active(all), mayStrand); err != nil {
			return err
		}
		return s.trimPartitions(ctx, without(active(all), left), mayStrand)
	})
	s.finishDeletes(ctx, without(all, left))
	for size := 1; len(left) > 0; size *= 2 {
		round := active(left[:min(size, len(left))])
		left = left[min(size, len(left)):]
		s.inSession(ctx, round, s.trimAfterOwnSearches)
		s.finishDeletes(ctx, round)
	}
}

func without(all, some partitionDeletes) partitionDeletes {
	return where(all, func(d *partitionDelete) bool { return !slices.Contains(some, d) })
}

// finishDeletes looks up the first offsets that remain.
func (s *Session) finishDeletes(ctx context.Context, all partitionDeletes) {
	all = active(all)
	partitions := make([]*partition, len(all))
	for i, d := range all {
		d.open.forgetLosses()
		partitions[i] = d.open
	}
	for i, start := range s.starts(ctx, partitions) {
		all[i].Start = start
	}
	all.each(ctx, func(ctx context.Context, d *partitionDelete) (err error) {
		if d.Start < 0 {
			if d.Start, err = s.start(ctx, d.open, &d.view); err != nil {
				return err
			}
		}
		d.noteFinal()
		if d.limit != nil {
			return errResultsUnpublished
		}
		return nil
	})
}

// inSession runs a step in one database session. The step must journal what it changes.
func (s *Session) inSession(ctx context.Context, all partitionDeletes, step func(context.Context, partitionDeletes) error) {
	if len(all) == 0 {
		return
	}
	failAll(all, dbsession.Run(ctx, s.broker.Catalog(), func(ctx context.Context) error {
		for _, d := range all {
			d.Err, d.keep = nil, segment.Pos{}
		}
		return step(ctx, all)
	}))
}

// openDeletes returns the requests that this caller may make on this writer.
func (s *Session) openDeletes(ctx context.Context, requests []*RecordDeletion) (opened partitionDeletes) {
	partitions := make([]Partition, len(requests))
	for i, r := range requests {
		partitions[i], r.Start = r.Partition, -1
	}
	s = s.preload(ctx, toDeleteRecords, partitions, readTime) // single loads would take longer still
	readProtection := s.newProtectionReader(ctx)
	current := map[string]Definition{} // a partition's copy of the policy can be a second old
	for _, r := range requests {
		d := &partitionDelete{RecordDeletion: r}
		if d.open, r.Err = s.openPartition(ctx, toDeleteRecords, r.Partition); r.Err != nil {
			continue
		}
		rec, known := current[r.Topic]
		if !known {
			if rec, r.Err = s.Definition(ctx, r.Topic); r.Err != nil {
				continue
			}
			current[r.Topic] = rec
		}
		if r.Err = s.checkPolicies(r, rec, readProtection); r.Err != nil {
			continue
		}
		d.topicID, opened = rec.ID, append(opened, d)
	}
	return opened
}

// checkPolicies applies the topic's cleanup policy and deletion protection. While a topic is being
// imported, the source's deletes are part of its retention.
func (s *Session) checkPolicies(r *RecordDeletion, rec Definition, readProtection protectionReader) error {
	followsSource := rec.copying() && s.may(toAlterConfigs, r.Topic)
	if rec.Configs.onlyCompacts() && !followsSource {
		return fmt.Errorf("%w: to delete records of %q, produce tombstones, or set %s=compact,delete", ErrCompacted, r.Topic, cleanupConfig)
	}
	if followsSource && r.FromImporter {
		return nil
	}
	protection, err := readProtection()
	if err != nil {
		return err
	}
	return protection.CheckRecords(rec.protection(r.Topic), r.Index)
}

func readView(ctx context.Context, d *partitionDelete) (err error) {
	d.view, err = d.open.view(ctx)
	return err
}

// noteFinal claims no offset past the partition's start, because a trim stops before lost rows.
func (d *partitionDelete) noteFinal() {
	was := d.final()
	d.open.deleted.Store(&finalDelete{
		topicID:  d.topicID,
		before:   max(was.before, min(d.offset(), d.Start)),
		stranded: was.stranded || d.Before == Latest,
	})
}

// prepareTrims fails the deletes whose shard cannot upload. mayStrand means that a delete by offset
// can affect records that await salvage.
func (s *Session) prepareTrims(ctx context.Context, all partitionDeletes) (mayStrand bool, _ error) {
	checked := map[broker.Log]error{}
	for _, d := range all {
		if _, done := checked[d.open.log]; !done {
			checked[d.open.log] = d.open.log.CheckUploads(ctx)
		}
		d.Err = checked[d.open.log]
	}
	if !slices.ContainsFunc(active(all), (*partitionDelete).isByOffset) {
		return false, nil
	}
	return s.broker.Parts().Streams.MayHaveStrandedRows(ctx)
}

// trimAfterOwnSearches is for partitions whose rows are unreadable or changing. It makes
// several queries for each.
func (s *Session) trimAfterOwnSearches(ctx context.Context, all partitionDeletes) error {
	mayStrand, err := s.prepareTrims(ctx, all)
	if err != nil {
		return err
	}
	all.each(ctx, seekFirstKept)
	affectingStranded(all, mayStrand).each(ctx, stopAfterLastDeleted)
	return s.trimPartitions(ctx, active(all), mayStrand)
}

// trimPartitions writes one journal entry. Its error applies to all partitions.
func (s *Session) trimPartitions(ctx context.Context, all partitionDeletes, mayStrand bool) error {
	repeats := where(all, func(d *partitionDelete) bool { return d.keep == segment.Pos{} })
	trims := where(all, func(d *partitionDelete) bool { return d.keep != segment.Pos{} })
	below := map[string]segment.Pos{}
	for _, d := range trims {
		if below[d.open.stream].Less(d.keep) { // a request can name a partition twice
			below[d.open.stream] = d.keep
		}
	}
	return journal.Batch(ctx, func(ctx context.Context) error {
		failAll(repeats, s.broker.Parts().Streams.RepeatTrims(ctx, repeats.streams()))
		failed := s.caller.TrimOwned(ctx, below)
		for _, d := range trims {
			d.Err = failed[d.open.stream]
		}
		return s.recordOffsets(ctx, where(active(affectingStranded(all, mayStrand)), (*partitionDelete).mayMissStranded))
	})
}

func seekFirstKept(ctx context.Context, d *partitionDelete) error {
	at, err := d.view.seek(ctx, d.offset())
	if errors.Is(err, ErrOffsetRange) {
		return nil
	}
	d.keep = at.pos
	return err
}
