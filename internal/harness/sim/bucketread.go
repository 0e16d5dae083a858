package sim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// streamsPerIndex limits the steps that one index uses up.
const streamsPerIndex = 3

// WithBucketReads adds a batch job that reads without the catalog. Call it after WithBackups.
func (c Config) WithBucketReads() Config {
	c.backups.reads, c.Steps = true, c.Steps+3000
	return c
}

// bucketReader indexes the buckets for each read, and resumes every stream where its last read ended.
type bucketReader struct {
	p          *process
	source     objstore.Classes
	afterIndex func()
}

// newBucketReader calls before ahead of each request.
func (p *process) newBucketReader(before func(*call)) (*bucketReader, error) {
	source, err := p.backupSource(before)
	return &bucketReader{p: p, source: source, afterIndex: func() {}}, err
}

func (p *process) runBucketReader() {
	s, rng := p.sim, p.rand("bucket reads", 0)
	b, err := p.newBucketReader(p.pauseBeforeListings(p.rand("listings", 0)))
	if err != nil {
		s.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	b.afterIndex = func() {
		if rng.IntN(8) == 0 { // long enough for an auditor to delete indexed objects
			p.pause(p.ctx, p.jitter(min(3*s.cfg.ReadGrace, s.cfg.Span/4)))
		}
	}
	for p.pause(p.ctx, p.jitter(s.cfg.Span/20)) {
		err := b.read(drawStreams(s.check.writtenStreams(), rng))
		if err == nil {
			p.hit("indexed and read during faults")
		} else if p.alive() {
			s.check.bucketReadFailed(p, err)
		}
	}
}

// readBucketsAtRest must succeed, so that no retryable error can hide a permanent one.
func (s *Sim) readBucketsAtRest() {
	p := s.newBareProcess("n0")
	defer p.end()
	b, err := p.newBucketReader(func(*call) {})
	if err == nil {
		err = s.calmly(b.readAll)
	}
	if err != nil && !s.refusedShortListing(err) && !s.check.excusedByLostObject() {
		s.check.violated(ruleIndexRuns, "a read without faults: %v", err)
	}
}

// drawStreams returns one stream with a filter for it, or several without a filter.
func drawStreams(all []string, rng *rand.Rand) ([]string, backup.Filter) {
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if len(all) > 0 && rng.IntN(2) == 0 {
		return all[:1], backup.Filter{Streams: all[:1]}
	}
	return all[:min(len(all), streamsPerIndex)], backup.Filter{}
}

func (b *bucketReader) readAll() error {
	return b.read(b.p.sim.check.writtenStreams(), backup.Filter{})
}

// read leaves its results for checkBucketReads.
func (b *bucketReader) read(streams []string, filter backup.Filter) error {
	p, k := b.p, b.p.sim.check
	index, err := b.index(filter)
	if err != nil {
		return fmt.Errorf("index: %w", err)
	}
	defer func() { _ = index.Close() }() // its catalog is in memory
	view := snapshotView{check: k, id: "of " + index.AsOf.Format(time.TimeOnly+".000"), verb: "indexed"}
	k.update(func() { view.start, view.end = k.backups.starts[index.AsOf.UnixNano()], k.roundEnds() })
	if view.start == nil {
		return fmt.Errorf("the index reports the moment %s, at which no listing began", index.AsOf)
	}
	b.afterIndex()
	for _, stream := range streams {
		r := &bucketRead{snapshotView: view, stream: stream, filtered: len(filter.Streams) > 0}
		k.update(func() { r.previous = k.backups.furthest[stream] })
		if err := r.run(p.ctx, index); err != nil {
			return fmt.Errorf("read %q: %w", stream, err)
		}
		k.update(func() { k.bucketReadEnded(r) })
	}
	return nil
}

func (b *bucketReader) index(filter backup.Filter) (*bucketindex.Index, error) {
	p := b.p
	var cat *memory.Catalog
	index, err := bucketindex.OfBuckets(p.ctx, b.source, bucketindex.Options{
		Filter: filter, Logger: p.log(), Concurrency: 1, Store: p.backupStoreConfig(),
		Now: p.backupClock(), NewID: func() segment.UUID { return p.newUUID("index") },
		Create: func(context.Context) (catalog.Catalog, error) {
			cat = memory.New(memory.Options{})
			return cat, nil
		},
	})
	if change := p.sim.cfg.Hooks.Index; err == nil && change != nil {
		err = change(p.ctx, cat)
	}
	return index, err
}

// bucketRead is one stream in one index. Its snapshotView also has the rows that readers must not get.
type bucketRead struct {
	snapshotView
	stream   string
	filtered bool
	previous *bucketRead // nil for the first

	whole   []got         // read from the start
	last    segment.Token // of whole
	resumed []got         // read after previous.last
	refusal error         // why that read could not continue there
}

func (r *bucketRead) run(ctx context.Context, index *bucketindex.Index) error {
	reader, err := coldload.New(index.Catalog, index.Reads, coldload.Config{CallerConfirmsEnd: true})
	if err != nil {
		return err
	}
	r.outcomes, err = txn.NewOutcomes(index.Catalog).Refresh(ctx)
	if err != nil {
		return err
	}
	r.rows, r.has = map[string][]restoredRow{}, map[rowID]bool{}
	if err := r.readStream(ctx, reader, r.stream); err != nil {
		return err
	}
	return r.readAsUser(ctx, index)
}

func (r *bucketRead) readAsUser(ctx context.Context, index *bucketindex.Index) error {
	b, err := broker.New(index.Node, broker.RoleReader, broker.Options{})
	if err != nil {
		return err
	}
	if err := b.Refresh(ctx); err != nil {
		return err
	}
	session := b.As(broker.Caller{})
	r.whole, err = collectRows(session.Read(ctx, r.stream, broker.Range{}))
	if err != nil && !chainread.IsAbsent(err) {
		return err
	}
	if r.previous == nil {
		return nil
	}
	after := broker.Range{From: r.previous.last.Pos().Next()}
	if r.previous.last.Term != 0 {
		after.Token = &r.previous.last
	}
	r.resumed, err = collectRows(session.Read(ctx, r.stream, after))
	if chainread.IsAbsent(err) || errors.Is(err, coldload.ErrTrimmed) {
		r.refusal = err
		return nil
	}
	return err
}

func collectRows(_ broker.Origin, rows iter.Seq2[broker.Row, error]) (all []got, _ error) {
	for row, err := range rows {
		if err != nil {
			return all, err
		}
		all = append(all, got{row.Token().Pos(), segment.RowSum(row.Row)})
	}
	return all, nil
}
