package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Purge describes a delete that gets a receipt. It selects either Stream or Prefixes.
type Purge struct {
	Kind              erasure.Kind
	Reference, Stream string
	Prefixes          []string
	// Named is the prefix that the request named. A limited token can have narrowed it to Prefixes.
	Named string
	// Only, if set, selects some of the streams with the prefixes.
	Only func(*catalog.Stream) bool
	// Before is nil for whole streams. It is zero for a trim whose position is not known yet.
	Before *segment.Pos
	// Continues, if set, is the kind of error after which the delete continues in the background.
	Continues error
}

// ErrReferenceAlone refuses a reference for a delete that gets no receipt.
var ErrReferenceAlone = fmt.Errorf("%w: a reference names the receipt of a purge; also ask for a purge, or leave the reference out", ErrInvalid)

// WithReceipt runs a delete, and returns the ID of its receipt. The receipt is stored first, so that
// a crash cannot leave deleted rows without one. Call it after checking the caller's rights.
func (s *Session) WithReceipt(ctx context.Context, p Purge, deletion func(context.Context) error) (id string, _ error) {
	r, err := s.newReceiptRun(ctx, true, p)
	if err != nil {
		return "", err
	}
	err = r.around(ctx, deletion)
	return r.id, err
}

// receiptRun is the receipt of one request, across its attempts.
type receiptRun struct {
	session *Session
	purge   Purge
	wanted  bool
	// id is set once the receipt is finished.
	id string

	// receipt has only the random part of its ID until it may have been stored.
	receipt erasure.Receipt
	work    erasure.Work
	search  erasure.Search
	// live has the ends of the targets that had rows to delete.
	live map[erasure.Tag]segment.Pos
	// counted is the stream of a trim, as it was before it.
	counted catalog.Stream
	// created means that this request has stored an unfinished receipt, and may withdraw it.
	created bool
	// lastEvent is the ID of the last event before the request's own.
	lastEvent *int64
	// earlierDeletes has the times of the events of the deletes whose rows it removes too.
	earlierDeletes []int64
	// narrowed means that Purge.Only has left out a stream.
	narrowed bool
}

// newReceiptRun checks a request.
func (s *Session) newReceiptRun(ctx context.Context, purges bool, p Purge) (*receiptRun, error) {
	r := &receiptRun{session: s, purge: p}
	if !purges && p.Reference != "" {
		return nil, ErrReferenceAlone
	}
	if !purges {
		return r, nil
	}
	if err := erasure.CheckReference(p.Reference); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	selection := erasure.SelectionOf("prefix", p.Prefixes...)
	if p.Stream != "" {
		selection = streamSet{name: p.Stream}.selection()
	}
	r.wanted, r.receipt = true, s.NewReceipt(p.Kind, p.Reference, selection)
	var err error
	r.search, err = s.searchOf(ctx, &p)
	return r, err
}

// searchOf records a token's limit, and lets a purge with a wider token complete the receipt of such a one.
func (s *Session) searchOf(ctx context.Context, p *Purge) (search erasure.Search, err error) {
	if p.Named == "" {
		return search, nil
	}
	search.Digest, search.LimitedTo = []byte(p.Named), tokenLimit(p.Named, p.Prefixes)
	search.Began, err = s.catalog.Now(ctx)
	return search, err
}

// inBatch is around in one journal entry, so that the receipt costs no further upload.
func (r *receiptRun) inBatch(ctx context.Context, deletion func(context.Context) error) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return r.around(ctx, deletion) })
}

// around makes one attempt at the delete.
func (r *receiptRun) around(ctx context.Context, deletion func(context.Context) error) error {
	if !r.wanted {
		return deletion(ctx)
	}
	counter := r.session.newRowCounter()
	if r.purge.Stream == "" {
		counter.publish(ctx)
	}
	if err := r.begin(ctx, counter); err != nil {
		return fmt.Errorf("prepare the receipt: %w", err)
	}
	if err := deletion(ctx); err != nil {
		r.withdrawIfRefused(ctx, err)
		return err
	}
	r.created = false
	if r.byTime() {
		counter.subtractRemaining(ctx, &r.counted)
		r.noteCount(counter)
	}
	if err := dbsession.Run(ctx, r.session.catalog, r.finish); err != nil {
		return unfinishedError(err)
	}
	r.id = r.receipt.ID
	return nil
}

// unfinishedError keeps a client from taking a failure after the delete for a refusal.
func unfinishedError(err error) error {
	const text = "the rows are deleted, but their receipt is not finished; repeat the request"
	if errors.Is(err, catalog.ErrUnavailable) && !dbsession.Ended(err) {
		return fmt.Errorf("%w: %s: %s", catalog.ErrAmbiguous, text, err.Error())
	}
	return fmt.Errorf("%s: %w", text, err)
}

func (r *receiptRun) byTime() bool {
	return r.purge.Before != nil && *r.purge.Before == segment.Pos{}
}

// noteCount keeps the greatest count, because an earlier attempt may have deleted the rows.
func (r *receiptRun) noteCount(c *rowCounter) {
	r.receipt.Rows = max(r.receipt.Rows, c.rows)
	r.receipt.RowsEstimated = r.receipt.RowsEstimated || c.estimated
}

// eachPage lists the selected streams.
func (r *receiptRun) eachPage(ctx context.Context, f func([]catalog.Stream) error) error {
	cat := r.session.catalog
	if r.purge.Stream != "" {
		found, err := cat.FindStreams(ctx, []string{r.purge.Stream})
		if err != nil {
			return err
		}
		return f(found)
	}
	var page []catalog.Stream
	add := func(s *catalog.Stream) (more bool, err error) {
		if r.purge.Only == nil || r.purge.Only(s) {
			page = append(page, *s)
		} else {
			r.narrowed = true
		}
		if len(page) == streamops.DescribePage {
			err = f(page)
			page = nil
		}
		return true, err
	}
	for _, prefix := range r.purge.Prefixes {
		if err := streamops.EachStream(ctx, cat, prefix, "", add); err != nil {
			return err
		}
	}
	return f(page)
}

// addTargets covers each stream's rows before end(stream), and returns the number of such streams.
func (r *receiptRun) addTargets(ctx context.Context, w *erasure.Work, page []catalog.Stream, end func(*catalog.Stream) segment.Pos) (streams int, _ error) {
	if len(page) == 0 {
		return 0, nil
	}
	chains, err := r.session.catalog.Chains(ctx) // after the page, so that it has the epochs of its rows
	if err != nil {
		return 0, err
	}
	for i := range page {
		s := &page[i]
		if before := end(s); before != (segment.Pos{}) {
			w.Add(s, erasure.Target{Stream: erasure.TagOf(s.Name), Before: before}, segment.Pos{}, chains)
			streams++
		}
	}
	return streams, nil
}

// plannedEnd is where the stream's deleted rows will end at least, if the delete succeeds.
func (r *receiptRun) plannedEnd(s *catalog.Stream) segment.Pos {
	end := s.Last.Next()
	if s.Last == (segment.Pos{}) {
		end = segment.Pos{}
	}
	if before := r.purge.Before; before != nil && before.Less(end) {
		end = *before
	}
	if end.Less(s.LiveFrom) {
		return s.LiveFrom
	}
	return end
}

// begin counts the rows, and stores an unfinished receipt if it knows which rows will be deleted.
func (r *receiptRun) begin(ctx context.Context, counter *rowCounter) error {
	if err := r.noteLastEvent(ctx); err != nil {
		return err
	}
	r.work, r.live = erasure.Work{}, map[erasure.Tag]segment.Pos{}
	hasDeletedRows := false
	err := r.eachPage(ctx, func(page []catalog.Stream) error {
		for i := range page {
			hasDeletedRows = hasDeletedRows || page[i].LiveFrom != segment.Pos{}
			if end := r.plannedEnd(&page[i]); end != page[i].LiveFrom {
				r.live[erasure.TagOf(page[i].Name)] = end
			}
			r.counted = page[i]
		}
		counter.add(ctx, page, r.purge.Before)
		_, err := r.addTargets(ctx, &r.work, page, r.plannedEnd)
		return err
	})
	if err != nil {
		return err
	}
	if hasDeletedRows {
		if err := r.findEarlierDeletes(ctx); err != nil {
			return err
		}
	}
	beyondTip := r.purge.Before != nil && r.counted.Last.Next().Less(*r.purge.Before)
	if r.byTime() {
		return nil
	}
	if beyondTip && r.counted.Last.Epoch == r.purge.Before.Epoch { // this attempt will be refused
		return nil
	}
	r.noteCount(counter)
	r.receipt.Streams = max(r.receipt.Streams, len(r.work.Targets))
	if len(r.live) == 0 || r.created {
		return nil
	}
	return statetable.Retry(ctx, func() error { return r.storeUnfinished(ctx) })
}

// storeUnfinished leaves the receipt of an earlier request alone, because a refusal could not undo a change of it.
func (r *receiptRun) storeUnfinished(ctx context.Context) error {
	unfinished := r.receipt
	unfinished.Unfinished = true
	stored, changes, err := erasure.PrepareReceipt(ctx, r.session.catalog, unfinished, r.work, r.search)
	if err != nil {
		return err
	}
	if isNew := strings.HasSuffix(stored.ID, "-"+r.receipt.ID); !isNew {
		return nil
	}
	_, err = r.session.State().UpdateState(ctx, changes...)
	if !errors.Is(err, catalog.ErrConflict) {
		r.receipt.ID, r.created = stored.ID, true
	}
	return err
}

// finish raises the targets to what was deleted, and journals the receipt.
func (r *receiptRun) finish(ctx context.Context) error {
	s := r.session
	return journal.Batch(ctx, func(ctx context.Context) error {
		if err := r.linkEvents(ctx); err != nil {
			return err
		}
		streams := 0
		err := r.eachPage(ctx, func(page []catalog.Stream) error {
			n, err := r.addTargets(ctx, &r.work, page, func(s *catalog.Stream) segment.Pos { return s.LiveFrom })
			if err != nil {
				return err
			}
			streams += n
			return r.schedule(ctx, page)
		})
		if err != nil {
			return err
		}
		r.receipt.Streams = max(r.receipt.Streams, streams)
		if !r.narrowed {
			r.receipt.LinkEvents(r.earlierDeletes...)
		}
		return journal.BatchResumable(ctx, func(ctx context.Context) error {
			if err := journal.Resume(ctx, s.State(), erasure.IsReceiptKey); err != nil {
				return err
			}
			return statetable.Retry(ctx, func() error { return r.storeFinished(ctx) })
		})
	})
}

// schedule does for trims and topics what a delete with Purge does itself.
func (r *receiptRun) schedule(ctx context.Context, deleted []catalog.Stream) error {
	switch r.purge.Kind {
	case erasure.KindTopic:
		return r.session.streams.SchedulePurges(ctx, deleted)
	case erasure.KindTrim:
		// A purge marker would delete the cursors of an emptied stream. The receipt's check removes the bytes.
		return forgotten.RecordPurges(ctx, r.session.catalog, deleted)
	}
	return nil
}

func (r *receiptRun) storeFinished(ctx context.Context) error {
	stored, changes, err := erasure.PrepareReceipt(ctx, r.session.catalog, r.receipt, r.work, r.search)
	if err != nil {
		return err
	}
	if len(changes) > 0 {
		_, err = r.session.State().UpdateState(ctx, changes...)
	}
	if !errors.Is(err, catalog.ErrConflict) { // another attempt must not add the rows again
		r.receipt.ID, r.receipt.Rows = stored.ID, stored.Rows
	}
	return err
}

// withdrawIfRefused deletes the receipt that this request created, if the error rules out a later
// effect and every target still has its rows. Otherwise the auditor decides after the deadline.
func (r *receiptRun) withdrawIfRefused(ctx context.Context, cause error) {
	unreachable, ok := errors.AsType[*UnreachableError](cause)
	mayContinue := mayHaveApplied(cause) || dbsession.Ended(cause) || ok && unreachable.Sent || errors.Is(cause, r.purge.Continues)
	if !r.created || mayContinue {
		return
	}
	s := r.session
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), s.Delays().ForBoth(recordTime))
	defer cancel()
	if err := statetable.Retry(ctx, func() error { return r.withdraw(ctx) }); err != nil {
		s.opts.Logger.WarnContext(ctx, "could not delete the receipt of a refused purge", "receipt", r.receipt.ID, "err", err)
	}
}

func (r *receiptRun) withdraw(ctx context.Context) error {
	anyDeleted := false
	err := r.eachPage(ctx, func(page []catalog.Stream) error {
		for i := range page {
			end, wasLive := r.live[erasure.TagOf(page[i].Name)]
			anyDeleted = anyDeleted || wasLive && !page[i].LiveFrom.Less(end)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if anyDeleted {
		return nil
	}
	changes, err := erasure.PrepareWithdraw(ctx, r.session.State(), r.receipt.ID)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		return nil
	}
	if _, err := r.session.State().UpdateState(ctx, changes...); err != nil {
		return err
	}
	r.receipt, r.created = r.session.NewReceipt(r.purge.Kind, r.purge.Reference, r.receipt.Selection), false
	return nil
}
