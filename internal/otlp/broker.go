package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

// onlyAppend is the sequence of a producer that makes one append.
const onlyAppend = 1

// AppendTo returns a Deps.Append that stores each batch at its shard's owner. A batch's identity
// becomes a producer, so a retry is recognised through any writer and after a takeover.
func AppendTo(b *broker.Broker, ack localtier.Ack) func(context.Context, []Batch) []error {
	return func(ctx context.Context, batches []Batch) []error {
		// The Receiver has charged the whole request.
		session := b.As(broker.Caller{Token: batches[0].Token, Forwarding: broker.ForwardAsWriter, Charged: true})
		appends := make([]broker.Append, len(batches))
		for i, batch := range batches {
			appends[i] = appendOf(batch, ack)
		}
		errs := appendWithinQuota(ctx, session, appends)
		for i, err := range errs {
			errs[i] = ownerVerdict(b.ExplainTimeout(err))
		}
		return errs
	}
}

// AccountIn returns a Deps.Account.
func AccountIn(b *broker.Broker) func(token string) *access.Account {
	return func(token string) *access.Account { return b.As(broker.Caller{Token: token}).Account() }
}

// PrefixesIn returns a Deps.Prefixes.
func PrefixesIn(b *broker.Broker) func(token string) (access.Prefixes, error) {
	return func(token string) (access.Prefixes, error) {
		rights, err := b.As(broker.Caller{Token: token}).Rights(access.Append)
		return rights.Streams, err
	}
}

// ownerQuotaPoll is the pause before appends are sent again to an owner at which the token is over its rate.
const ownerQuotaPoll = 250 * time.Millisecond

// appendWithinQuota waits for owners that limit the token. The sender's retry would repeat the rows
// that other owners have stored.
func appendWithinQuota(ctx context.Context, session *broker.Session, appends []broker.Append) []error {
	errs := appendOnce(ctx, session, appends)
	for {
		var refused []broker.Append
		var indexes []int
		for i, err := range errs {
			if broker.OverQuotaAtOwner(err) {
				refused, indexes = append(refused, appends[i]), append(indexes, i)
			}
		}
		if len(refused) == 0 || wakeup.Wait(ctx, ownerQuotaPoll) != nil {
			return errs
		}
		for n, err := range appendOnce(ctx, session.Renew(), refused) {
			errs[indexes[n]] = err
		}
	}
}

func appendOnce(ctx context.Context, session *broker.Session, appends []broker.Append) []error {
	if len(appends) == 1 {
		_, err := session.Append(ctx, appends[0])
		return []error{err}
	}
	results, err := session.AppendMany(ctx, appends)
	if err != nil {
		return slices.Repeat([]error{err}, len(appends))
	}
	errs := make([]error, len(appends))
	for i := range results {
		errs[i] = results[i].Err
	}
	return errs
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
	slow := p.Code == "backpressure" || p.Code == "busy" || p.Code == "disk-full" || p.Code == broker.CodeOverQuota // as this writer's own 429
	return &LaterError{After: p.RetryAfter, Slow: slow, Err: fmt.Errorf("forwarded: %w", err)}
}
