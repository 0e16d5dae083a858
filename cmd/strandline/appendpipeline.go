package main

import (
	"context"
	"time"
)

// batchPipeline sends one batch in the background while the next is filled. Nothing is sent after
// a failure, so all lines before the failed batch are stored, and none after it.
type batchPipeline struct {
	send  func(context.Context, *rowBatch) error
	next  *rowBatch
	limit int // for rowBatch.fits

	inFlight chan batchResult // nil while nothing is being sent
	err      error
}

type batchResult struct {
	limit int
	err   error
}

// start waits for the batch in flight, and then starts to send the next.
func (p *batchPipeline) start(ctx context.Context) {
	p.wait()
	if p.err != nil || p.next.count == 0 {
		return
	}
	batch, done := p.next, make(chan batchResult, 1)
	go func() {
		began := time.Now()
		err := p.send(ctx, batch)
		done <- batchResult{nextBatchLimit(batch.bodyBytes, time.Since(began)), err}
	}()
	p.next, p.inFlight = batch.successor(), done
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

// flush sends all rows, and returns the first failure.
func (p *batchPipeline) flush(ctx context.Context) error {
	p.start(ctx)
	p.wait()
	return p.err
}
