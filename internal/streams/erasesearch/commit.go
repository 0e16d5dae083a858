package erasesearch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
)

// Commit is one request's commit. Use the same value for all attempts of the request, so that
// they share one receipt even without a reference.
type Commit struct {
	// Request is the receipt to ask for, without its counts.
	Request erasure.Receipt
	// Search describes the request. Searcher.Commit adds what it has found.
	Search erasure.Search
	// Committed runs inside the journal batch of an attempt that has changed something.
	Committed func(ctx context.Context)

	// Receipt is the stored one. Rows and Superseded are what this request has added to it.
	Receipt          erasure.Receipt
	Rows, Superseded uint64
}

// Commit stores the positions and the receipt in one transaction, and journals them. Readers
// may return the rows for erasure.Wait longer. Call it in the database session of the search.
func (x *Searcher) Commit(ctx context.Context, f *Found, c *Commit) error {
	work, err := x.targetsOf(ctx, f.selection)
	if err != nil {
		return fmt.Errorf("nothing was erased: %w", err)
	}
	if f.finished, err = x.describeSearch(ctx, f.selection.query); err != nil {
		return fmt.Errorf("nothing was erased: %w", err)
	}
	err = x.commitErasures(ctx, func(ctx context.Context) error { return x.tryCommit(ctx, f, work, c) })
	if errors.Is(err, erasure.ErrFull) {
		return x.nameOldestPending(ctx, err)
	}
	return err
}

// commitErasures first journals what a request that was killed after its commit has left.
func (x *Searcher) commitErasures(ctx context.Context, attempt func(context.Context) error) error {
	return journal.BatchResumable(ctx, func(ctx context.Context) error {
		if err := journal.Resume(ctx, x.cat, func(key string) bool { return strings.HasPrefix(key, statetable.Erasure) }); err != nil {
			return err
		}
		return statetable.Retry(ctx, func() error { return attempt(ctx) })
	})
}

func (x *Searcher) tryCommit(ctx context.Context, f *Found, work erasure.Work, c *Commit) error {
	pages, err := erasure.Prepare(ctx, x.cat, f.entries)
	if err != nil {
		return err
	}
	r := c.Request
	r.Rows = min(f.Rows, pages.Rows) // a concurrent request may have erased some
	r.Superseded, r.Streams = pages.Rows-r.Rows, f.Streams
	work.Serial = pages.Serial
	receipt, changes, err := erasure.PrepareReceipt(ctx, x.cat, r, work, f.AddTo(c.Search))
	if err != nil {
		return err
	}
	searches, err := erasure.PrepareSearches(ctx, x.cat, f.finished.at, f.finished.records)
	if err != nil {
		return err
	}
	changes = slices.Concat(pages.Changes, changes, searches)
	if len(changes) == 0 {
		c.Receipt = receipt
		return nil
	}
	if err := checkCommitSize(changes); err != nil {
		return err
	}
	_, err = x.cat.UpdateState(ctx, changes...)
	if errors.Is(err, catalog.ErrConflict) {
		return err
	}
	// From here on the commit may exist, whatever the error. A later attempt then finds no new row.
	c.Receipt, c.Rows, c.Superseded = receipt, max(c.Rows, r.Rows), max(c.Superseded, r.Superseded)
	if isNew := strings.HasSuffix(receipt.ID, c.Request.ID); isNew {
		c.Request.ID = receipt.ID
	}
	if err != nil {
		return err
	}
	c.Committed(ctx)
	return nil
}

// AddTo completes the description of a request with what its search has found.
func (f *Found) AddTo(s erasure.Search) erasure.Search {
	s.Erased, s.Kept, s.DamagedTo = f.entries, f.uncertain, f.damagedTo
	s.Uncertain, s.Unreadable, s.Unseen = f.Uncertain, f.Unreadable(), f.Unseen
	return s
}

func checkCommitSize(changes []catalog.StateChange) error {
	size := 0
	for i := range changes {
		size += len(changes[i].Value)
	}
	if size > erasure.MaxCommitBytes || len(changes) > catalog.MaxPage {
		return fmt.Errorf("%w: the positions and streams do not fit one transaction; narrow the selection, and erase it in parts", erasure.ErrTooMany)
	}
	return nil
}

func (x *Searcher) nameOldestPending(ctx context.Context, full error) error {
	tasks, err := erasure.Tasks(ctx, x.cat, "")
	if err != nil {
		return errors.Join(full, err)
	}
	i := slices.IndexFunc(tasks, func(t erasure.Task) bool { return t.Kind == erasure.KindErase })
	if i < 0 {
		return full
	}
	return fmt.Errorf("%w; see strandline receipts show %s", full, tasks[i].ID)
}

// EraseAgain follows the return of a snapshot's rows, and applies the rule for compacted keys to the
// erased ones. A snapshot can have older values that were cleaned before the erasure, or lack the
// newer value for which they were spared. It returns the number of rows that it has erased.
func EraseAgain(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (rows uint64, _ error) {
	x := New(cat, classes, erasure.None()) // the erased rows have the keys
	err := dbsession.Run(ctx, x.cat, func(ctx context.Context) error {
		f, err := x.findSupersededByErased(ctx)
		if err != nil {
			return err
		}
		if f.Superseded == 0 {
			return nil
		}
		return x.commitErasures(ctx, func(ctx context.Context) error {
			pages, err := erasure.Prepare(ctx, x.cat, f.entries)
			if err != nil {
				return err
			}
			if rows = pages.Rows; rows == 0 {
				return nil
			}
			_, err = x.cat.UpdateState(ctx, pages.Changes...)
			return err
		})
	})
	if err != nil {
		return 0, fmt.Errorf("erase the older values of erased keys: %w", err)
	}
	return rows, nil
}

func (x *Searcher) findSupersededByErased(ctx context.Context) (*Found, error) {
	head, err := erasure.LoadHead(ctx, x.cat)
	if err != nil {
		return nil, err
	}
	topics, err := topic.LoadPrefix(ctx, x.cat)
	if err != nil {
		return nil, err
	}
	if head.Serial == 0 || topics == "" {
		return &Found{}, nil
	}
	sel, err := x.selectStreams(ctx, Search{Prefixes: []string{string(topics)}, OnlyPartitions: true})
	if err != nil {
		return nil, err
	}
	masks, err := x.masksOf(ctx, sel)
	if err != nil {
		return nil, err
	}
	for _, st := range sel.streams {
		for i := range sel.epochs {
			epoch := sel.epochs[i].Epoch
			st.matched.addSeqs(epoch, masks[sel.chainOf(st.Name, epoch)].Of(st.Name))
		}
	}
	s, err := x.newRowSearch(sel)
	if err != nil {
		return nil, err
	}
	if err := s.findSuperseded(ctx); err != nil {
		return nil, err
	}
	return s.found(), nil
}
