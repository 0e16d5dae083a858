package streamops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// DeleteOptions of DeletePrefix.
type DeleteOptions struct {
	// Only, if set, limits the delete to some of the matching streams.
	Only func(stream string) bool
	// Purge also schedules a purge, and includes streams that are already deleted.
	Purge bool
	// Progress is needed by a caller that binds the database session itself. It passes the same one to each attempt.
	Progress *PrefixProgress
	// Committed, if set, runs inside the journal.Batch of each batch of streams, with the number deleted so far.
	Committed func(ctx context.Context, streams int, last bool)
}

// Deletion is the result of DeletePrefix.
type Deletion struct {
	Streams int      `json:"streams"`
	Sample  []string `json:"sample"` // the first names
}

// Add counts other streams too.
func (d *Deletion) Add(other Deletion) {
	d.Streams, d.Sample = d.Streams+other.Streams, append(d.Sample, other.Sample...)
	slices.Sort(d.Sample)
	d.Sample = slices.Compact(d.Sample)
	d.Sample = d.Sample[:min(len(d.Sample), sampleSize)]
}

const (
	sampleSize = 10
	// purgesAtOnce lets the catalog commit purge markers in groups.
	purgesAtOnce = 32
)

// CheckDeletePrefix rejects a prefix that matches every stream, or can match none.
func CheckDeletePrefix(prefix string) error {
	if prefix == "" {
		return fmt.Errorf("%w: the prefix is empty, which would delete every stream; give at least one character", ErrInvalid)
	}
	return segment.CheckStream(prefix)
}

func (m *Manager) deleteBatch(ctx context.Context, cuts []catalog.StreamCut, o DeleteOptions) error {
	deleted, err := m.cat.TrimStreams(ctx, cuts)
	if err != nil || !o.Purge {
		return err
	}
	return m.armPurges(ctx, deleted)
}

// SchedulePurges has the auditor remove the streams' deleted rows early, and then erase their names.
func (m *Manager) SchedulePurges(ctx context.Context, deleted []catalog.Stream) error {
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error { return m.armPurges(ctx, deleted) })
}

func (m *Manager) armPurges(ctx context.Context, deleted []catalog.Stream) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(purgesAtOnce)
	for _, s := range deleted {
		g.Go(func() error { return m.cat.Arm(ctx, catalog.DutyPurge, catalog.StreamID(s.ID), "", 0) })
	}
	return g.Wait()
}

// RepeatTrims journals how far up to catalog.MaxPage distinct streams are trimmed or expired. A request that finds
// its rows deleted calls it, because an earlier attempt may have failed between its commit and its journal entry.
func (m *Manager) RepeatTrims(ctx context.Context, streams []string) error {
	if len(streams) == 0 {
		return nil
	}
	return dbsession.Run(ctx, m.cat, func(ctx context.Context) error { return m.repeatTrims(ctx, streams) })
}

func (m *Manager) repeatTrims(ctx context.Context, streams []string) error {
	attempt := func(ctx context.Context) error { return m.tryRepeatTrims(ctx, streams) }
	if err := journal.Batch(ctx, attempt); !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	return journal.Batch(ctx, attempt) // without the stream that was forgotten meanwhile
}

func (m *Manager) tryRepeatTrims(ctx context.Context, streams []string) error {
	requests := make([]catalog.PlanRequest, len(streams))
	for i, stream := range streams {
		requests[i] = catalog.PlanRequest{Stream: stream, Limit: 1}
	}
	plans, err := streambatch.PlanStreams(ctx, m.cat, requests)
	if err != nil {
		return err
	}
	if err := m.recordExpiry(ctx, plans...); err != nil {
		return err
	}
	var cuts []catalog.StreamCut
	for i, stream := range streams {
		if liveFrom := plans[i].Stream.LiveFrom; liveFrom != (segment.Pos{}) {
			cuts = append(cuts, catalog.StreamCut{Name: stream, Below: liveFrom})
		}
	}
	_, err = m.cat.TrimStreams(ctx, cuts)
	return err
}

// recordExpiry keeps a rebuild from restoring rows that a delete skips because their shard's retention
// has expired them. A trim to the watermark would also make salvage skip rows that nobody deleted.
func (m *Manager) recordExpiry(ctx context.Context, plans ...catalog.Plan) error {
	var expired []*catalog.Stream
	for i := range plans {
		if len(plans[i].Cuts) > 0 {
			expired = append(expired, &plans[i].Stream)
		}
	}
	if len(expired) == 0 {
		return nil
	}
	return journal.Batch(ctx, func(ctx context.Context) error {
		epochs, err := m.cat.Topologies(ctx) // a plan omits epochs that expired long before its first row
		if err != nil {
			return err
		}
		for _, chain := range chainsOf(expired, epochs) {
			if err := journal.RecordWatermark(ctx, m.cat, chain); err != nil {
				return err
			}
		}
		return nil
	})
}

// chainsOf returns the distinct chains that can have untrimmed rows of some streams.
func chainsOf(streams []*catalog.Stream, epochs []catalog.Topology) (chains []segment.Chain) {
	for i := range epochs {
		for _, s := range streams {
			e := &epochs[i]
			chain := segment.Chain{Epoch: e.Epoch, Shard: segment.ShardOf(s.Name, e.Shards)}
			if s.LiveFrom.Epoch <= e.Epoch && e.Epoch <= s.Last.Epoch && !slices.Contains(chains, chain) {
				chains = append(chains, chain)
			}
		}
	}
	return chains
}

// TrimBefore deletes a stream's uploaded and stranded rows up to the first whose timestamp is t or later.
// unchanged reports that there was no such row to delete.
func (m *Manager) TrimBefore(ctx context.Context, stream string, t time.Time) (s catalog.Stream, unchanged bool, err error) {
	return m.trimBefore(ctx, stream, t, true)
}

// TrimWithin is TrimBefore, but fails with catalog.ErrBeyondTip unless an uploaded row is kept.
// Rows that are not uploaded yet therefore cannot change its result.
func (m *Manager) TrimWithin(ctx context.Context, stream string, t time.Time) (s catalog.Stream, unchanged bool, err error) {
	return m.trimBefore(ctx, stream, t, false)
}

func (m *Manager) trimBefore(ctx context.Context, stream string, t time.Time, toEnd bool) (s catalog.Stream, unchanged bool, err error) {
	if err := segment.CheckStream(stream); err != nil {
		return s, false, err
	}
	err = dbsession.Run(ctx, m.cat, func(ctx context.Context) (err error) {
		s, unchanged, err = m.tryTrimBefore(ctx, stream, t, toEnd)
		return err
	})
	return s, unchanged, err
}

func (m *Manager) tryTrimBefore(ctx context.Context, stream string, t time.Time, toEnd bool) (s catalog.Stream, unchanged bool, err error) {
	s, err = m.cat.Stream(ctx, stream)
	if err == nil && !toEnd && s.Last.Less(s.LiveFrom) {
		err = catalog.ErrBeyondTip
	}
	if toEnd && errors.Is(err, catalog.ErrNotFound) {
		_, recordErr := m.trimStranded(ctx, &catalog.Stream{Name: stream}, t, End)
		err = cmp.Or(recordErr, err)
	}
	if err != nil {
		return s, false, err
	}
	if s.Last.Less(s.LiveFrom) {
		if _, err = m.trimStranded(ctx, &s, t, End); err == nil {
			err = m.repeatTrims(ctx, []string{stream})
		}
		return s, err == nil, err
	}
	below, err := m.firstToKeepSince(ctx, &s, t)
	if err != nil {
		return s, false, fmt.Errorf("find the first row to keep: %w", err)
	}
	if !toEnd && s.Last.Less(below) {
		return s, false, catalog.ErrBeyondTip
	}
	// LiveFrom can advance without passing a row of this stream, so only the first row shows whether
	// any is deleted. If it is unreadable, it counts as deleted: that must not prevent the trim.
	unchanged = true
	for row, err := range m.reader.RowsWithin(ctx, stream, segment.Pos{}, coldload.Bounds{To: s.Last, Limit: 1, Watcher: &records.Watcher{Gaps: true}}) {
		unchanged = err == nil && !row.Pos().Less(below)
	}
	if below, err = m.trimStranded(ctx, &s, t, below); err != nil || below == (segment.Pos{}) {
		return s, err == nil, err
	}
	s, err = m.cat.TrimStream(ctx, stream, below)
	return s, unchanged, err
}

// firstToKeepSince returns the position below which a trim by time deletes.
func (m *Manager) firstToKeepSince(ctx context.Context, s *catalog.Stream, t time.Time) (segment.Pos, error) {
	young, err := firstDatedRow(ctx, m.reader, s.Name, segment.Pos{}, coldload.Bounds{To: s.Last, Since: t})
	if err != nil {
		return segment.Pos{}, err
	}
	untimed := undatedSearch{below: cmp.Or(young.at, s.Last.Next()), since: topic.NoTimestamp, until: topic.NoTimestamp + 1}
	below, err := m.firstArrivedAfter(ctx, s, untimed, t)
	if err != nil {
		return segment.Pos{}, err
	}
	return m.keepDistant(ctx, s, below, t)
}

// trimStranded records a trim by time if rows may await salvage. It then lowers the trim's position
// to just after its last row, or to zero, because salvage skips all rows of a stream that is trimmed past them.
func (m *Manager) trimStranded(ctx context.Context, s *catalog.Stream, t time.Time, below segment.Pos) (segment.Pos, error) {
	if disks, err := stranded.OutstandingDisks(ctx, m.cat); err != nil || !disks.Any() {
		return below, err
	}
	kept := below
	if s.Last.Less(below) {
		kept = End
	}
	err := journal.Batch(ctx, func(ctx context.Context) error { return stranded.RecordTimeTrim(ctx, m.cat, s, t, kept) })
	if err != nil || kept == End {
		return below, err
	}
	plan, err := m.cat.Plan(ctx, catalog.PlanRequest{Stream: s.Name, From: kept, To: kept, Limit: 1})
	if err != nil || len(plan.Refs) == 0 {
		return below, err
	}
	ref, below := &plan.Refs[0], plan.Stream.LiveFrom
	if ref.PrevLast != (segment.Pos{}) && !ref.PrevLast.Less(below) {
		below = ref.PrevLast.Next()
	}
	from := ref.FirstPos()
	if plan.Dead(from) {
		from = segment.Pos{} // the first live row
		if err := m.recordExpiry(ctx, plan); err != nil {
			return below, err
		}
	}
	for row, err := range m.reader.RowsWithin(ctx, s.Name, from, coldload.Bounds{To: kept}) {
		if err != nil {
			return below, fmt.Errorf("find the last row to delete: %w", err)
		}
		if row.Pos().Less(kept) {
			below = row.Pos().Next()
		}
	}
	return below, nil
}
