package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
)

// onlyAppend is the sequence of a producer that makes one append.
const onlyAppend = 1

// AppendTo returns a Deps.Append that stores each batch at its shard's owner. A batch's identity
// becomes a producer, so a retry is recognised through any writer and after a takeover.
func AppendTo(b *broker.Broker, ack localtier.Ack) func(context.Context, []Batch) []error {
	return func(ctx context.Context, batches []Batch) []error {
		session := b.As(broker.Caller{Token: batches[0].Token, Forwarding: broker.ForwardAsWriter})
		if len(batches) == 1 {
			_, err := session.Append(ctx, appendOf(batches[0], ack))
			return []error{ownerVerdict(b.ExplainTimeout(err))}
		}
		appends, errs := make([]broker.Append, len(batches)), make([]error, len(batches))
		for i, batch := range batches {
			appends[i] = appendOf(batch, ack)
		}
		results, refused := session.AppendMany(ctx, appends)
		for i := range errs {
			err := refused
			if err == nil {
				err = results[i].Err
			}
			errs[i] = ownerVerdict(b.ExplainTimeout(err))
		}
		return errs
	}
}

func appendOf(batch Batch, ack localtier.Ack) broker.Append {
	a := broker.Append{Stream: batch.Stream, Rows: batch.Rows, Ack: ack, Request: batch.Request}
	if batch.Identity != "" {
		a.Producer = localtier.Producer{ID: batch.Identity, Sequence: onlyAppend}
	}
	for i := range a.Rows {
		a.Rows[i].Time = cmp.Or(a.Rows[i].Time, localtier.NoTime)
	}
	return a
}

// ownerVerdict classifies another writer's refusal. Only an error that is certainly the rows' own
// is permanent, because a writer of another version may refuse more.
func ownerVerdict(err error) error {
	p, ok := errors.AsType[*broker.OwnerError](err)
	if !ok {
		return err
	}
	switch p.Code {
	case "too-large", "invalid-name":
		return fmt.Errorf("%w: %w", ErrNever, err)
	case "unauthenticated", "forbidden":
		err = fmt.Errorf("%w; set this writer's --token-from to a token with scope append; a sender's limited token must be in every writer's token file", err)
	}
	slow := p.Code == "backpressure" || p.Code == "busy" || p.Code == "disk-full" // as this writer's own 429
	return &LaterError{After: p.RetryAfter, Slow: slow, Err: fmt.Errorf("forwarded: %w", err)}
}
