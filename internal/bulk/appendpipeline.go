package bulk

import (
	"context"
	"time"
)

// bulkPause ends a bulk load, unless another batchBytes have been sent within it. Slower input keeps up
// although each batch waits for its acknowledgement, and readers then see its rows sooner.
const bulkPause = 100 * time.Millisecond

// batchPipeline sends one batch in the background while the next is filled. Nothing is sent after
// a failure. A full batch begins a bulk load, in which a batch does not wait for its acknowledgement.
type batchPipeline struct {
	send  func(ctx context.Context, b *rowBatch, more bool) error
	next  *rowBatch
	limit int // for rowBatch.fits

	bulkUntil time.Time
	bulkBytes int  // sent since bulkUntil was set
	owed      bool // the last batch did not wait for its acknowledgement

	inFlight chan batchResult // nil while nothing is being sent
	err      error
}

type batchResult struct {
	limit int
	err   error
}

// start waits for the batch in flight, and then starts to send the next. After a bulk load, that may be
// an empty one, which only waits for the acknowledgements.
func (p *batchPipeline) start(ctx context.Context) {
	p.wait()
	more := time.Now().Before(p.bulkUntil)
	endsBulk := p.owed && !more
	if p.err != nil || p.next.count == 0 && !endsBulk {
		return
	}
	batch, done := p.next, make(chan batchResult, 1)
	p.next, p.inFlight, p.owed = batch.group(), done, more
	go func() {
		began := time.Now()
		err := p.send(ctx, batch, more)
		done <- batchResult{nextBatchLimit(batch.bodyBytes, time.Since(began)), err}
	}()
	if p.bulkBytes += batch.bodyBytes; more && p.bulkBytes >= batchBytes {
		p.extendBulk()
	}
}

// startFull is start for a batch that can take no more of the input that is waiting.
func (p *batchPipeline) startFull(ctx context.Context) {
	p.wait()
	p.extendBulk()
	p.start(ctx)
}

func (p *batchPipeline) extendBulk() { p.bulkUntil, p.bulkBytes = time.Now().Add(bulkPause), 0 }

// bulkEnded fires when start has to be called for the acknowledgements of a bulk load.
func (p *batchPipeline) bulkEnded() <-chan time.Time {
	if !p.owed || p.inFlight != nil {
		return nil
	}
	return time.After(time.Until(p.bulkUntil))
}

func (p *batchPipeline) wait() {
	if p.inFlight != nil {
		p.finished(<-p.inFlight)
	}
}

// finished takes the result that was received from inFlight.
func (p *batchPipeline) finished(r batchResult) {
	p.inFlight, p.limit, p.err = nil, r.limit, r.err
}

// flush sends all rows, waits for their acknowledgement, and returns the first failure.
func (p *batchPipeline) flush(ctx context.Context) error {
	p.bulkUntil = time.Time{}
	p.start(ctx)
	p.wait()
	return p.err
}

// abandon drops the rows that were not sent. ctx has ended, so the outstanding batches fail as unknown.
func (p *batchPipeline) abandon(ctx context.Context) error {
	p.next = &rowBatch{}
	return p.flush(ctx)
}
