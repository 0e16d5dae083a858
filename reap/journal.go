package reap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// journalBatch bounds the streams of one record: about 200 KiB.
	journalBatch = 1000
	// journalTries bounds the race of auditors over one number.
	journalTries = 16
	// journalChains write their records at once, so that a pass does not wait for one PUT per shard.
	journalChains = 16
)

// journal writes the trims of streams into the buckets of their chains, before
// any of their refs is retired: a rebuild that finds the objects must not bring
// trimmed rows back. A stream that could not be journaled has its error in the
// answer, by id.
func (w *Walker) journal(ctx context.Context, streams []catalog.Stream) map[int64]error {
	failed := map[int64]error{}
	topologies, err := w.cat.Topologies(ctx)
	byChain := map[segment.Chain][]catalog.Stream{}
	for _, s := range streams {
		chain, cerr := chainOf(s, topologies)
		if cerr = errors.Join(err, cerr); cerr != nil {
			failed[s.ID] = cerr
			continue
		}
		byChain[chain] = append(byChain[chain], s)
	}
	chains := slices.SortedFunc(maps.Keys(byChain), segment.CompareChains)
	var mu sync.Mutex // failed
	var g errgroup.Group
	g.SetLimit(journalChains)
	for _, chain := range chains {
		g.Go(func() error {
			for batch := range slices.Chunk(byChain[chain], journalBatch) {
				if err := w.journalBatch(ctx, chain, topologies, batch); err != nil {
					mu.Lock()
					for _, s := range batch {
						failed[s.ID] = fmt.Errorf("journal trim of %q: %w", s.Name, err)
					}
					mu.Unlock()
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the errors are in failed
	return failed
}

// chainOf is the chain in which a stream's newest rows stand: its records are
// numbered by that chain's row.
func chainOf(s catalog.Stream, topologies []catalog.Topology) (segment.Chain, error) {
	if top := catalog.EpochIn(topologies, s.Last.Epoch); top != nil {
		return segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(s.Name, top.Shards)}, nil
	}
	return segment.Chain{}, fmt.Errorf("%w: topology of epoch %d, in which stream %q ends", catalog.ErrNotFound, s.Last.Epoch, s.Name)
}

// journalBatch creates one record under the chain's next free number.
func (w *Walker) journalBatch(ctx context.Context, chain segment.Chain, topologies []catalog.Topology, streams []catalog.Stream) error {
	set, err := w.classes.Set(string(catalog.EpochIn(topologies, chain.Epoch).Class))
	if err != nil {
		return err
	}
	trims := make([]segment.StreamTrim, len(streams))
	for i, s := range streams {
		trims[i] = segment.StreamTrim{Name: s.Name, LiveFrom: s.LiveFrom, Deleted: s.Deleted}
	}
	return putNext(ctx, w.cat, set.First(), chain, trims)
}

// journalNumbers hands out the numbers of trim records.
type journalNumbers interface {
	Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error)
	AdvanceJournal(ctx context.Context, c segment.Chain, n uint64) error
}

func putNext(ctx context.Context, cat journalNumbers, store *objstore.Store, chain segment.Chain, trims []segment.StreamTrim) error {
	for range journalTries {
		row, err := cat.Chain(ctx, chain)
		if err != nil {
			return err
		}
		body, err := segment.EncodeTrim(&segment.TrimRecord{Epoch: chain.Epoch, Shard: chain.Shard, N: row.TrimJournal, Streams: trims})
		if err != nil {
			return err
		}
		_, err = store.PutOnce(ctx, segment.TrimKey(chain, row.TrimJournal), body, nil)
		taken := errors.Is(err, objstore.ErrExists)
		if err != nil && !taken {
			return err // also an unknown outcome: the record, if it stands, is true
		}
		// Crash here: the record stands under a number that the row still calls free.
		// The next writer finds it, moves the row past it and takes the next one.
		err = cat.AdvanceJournal(ctx, chain, row.TrimJournal)
		if err != nil && !errors.Is(err, catalog.ErrConflict) {
			return err
		}
		// If another auditor used the number first, the key may be that of a deleted record,
		// and a repeated delete could remove this one.
		if !taken && err == nil {
			return nil
		}
	}
	return fmt.Errorf("%w: %d records of chain %s in a row were taken by others", catalog.ErrConflict, journalTries, chain)
}
