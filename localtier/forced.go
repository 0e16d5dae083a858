package localtier

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/forced"
)

// forcedPollLoop makes one query for all shards, and never waits for the bucket.
func (w *Writer) forcedPollLoop(ctx context.Context) {
	wakeup.Poll{Every: stranded.ForcedPoll}.Repeat(ctx, func() {
		held := w.held()
		p, err := forced.List(ctx, w.opts.Catalog, w.opts.Now(), w.opts.latency.delays())
		if err != nil {
			return // the lease renewal reports an outage
		}
		for _, s := range held {
			s.deletes.Offer(p)
		}
	})
}

// checkContact turns a failure of forced.Contact.Check into the refusal of an append.
func (s *shardLog) checkContact(now time.Time) error {
	err := s.contact.Check(now)
	if err == nil {
		return nil
	}
	if errors.Is(err, forced.ErrClosed) {
		return cmp.Or(s.progress.refusal(), ErrClosed)
	}
	return &BackpressureError{Chain: s.chain, Reason: err.Error(), RetryAfter: stallPause}
}
