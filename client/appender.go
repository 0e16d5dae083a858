package client

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// Appender appends to one stream, one call after the other, each under the next number of a
// producer of its own: as safe to repeat as Client.Append with a key, but the shard has one
// producer to remember, not one a call. It is not for concurrent use. Config.OnLoss reports
// acknowledged rows that were lost afterwards. For a bulk load, use Send.
type Appender struct {
	client   *Client
	stream   string
	options  AppendOptions
	producer producer
	bulk     *MultiAppender // of Send; may be nil
}

// NewAppender makes one; it asks nobody. Key, Producer and Sequence of the options are the
// Appender's to choose.
func (c *Client) NewAppender(stream string, o AppendOptions) *Appender {
	o.Key, o.Producer, o.Sequence, o.ReportRepeat = "", "", 0, false
	return &Appender{client: c, stream: stream, options: o}
}

// Append is Client.Append. After an error the next call begins with a new number.
func (a *Appender) Append(ctx context.Context, rows []segment.Row) (got Appended, err error) {
	if a.bulk != nil && len(a.bulk.groups) > 0 {
		return got, fmt.Errorf("%w: Append would overtake the rows of Send: call Wait first", ErrConfig)
	}
	if err := a.client.takeLoss(); err != nil {
		return got, err
	}
	var own *producer
	if !a.options.AtMostOnce {
		own = &a.producer
		own.Advance()
	}
	got, err = a.client.combiner.append(ctx, a.stream, rows, a.options, own)
	if err != nil {
		a.producer.Retire()
		return got, err
	}
	a.client.watchForLoss(ctx, &a.producer, a.options.Ack, &got)
	if a.options.IfLast != "" {
		a.options.IfLast = got.LastToken
	}
	return got, nil
}

// Send is MultiAppender.Send for one stream: it returns the appends that have been acknowledged since
// the last call, without waiting for this one. It does not support IfLast or AtMostOnce.
func (a *Appender) Send(ctx context.Context, rows []segment.Row) ([]Appended, error) {
	if a.options.IfLast != "" || a.options.AtMostOnce {
		return nil, fmt.Errorf("%w: Send does not support IfLast or AtMostOnce: use Append", ErrConfig)
	}
	if a.bulk == nil {
		a.bulk = a.client.NewMultiAppender(a.options)
	}
	return a.bulk.Send(ctx, map[string][]segment.Row{a.stream: rows})
}

// Wait returns the outstanding appends of Send once all are acknowledged.
func (a *Appender) Wait(ctx context.Context) ([]Appended, error) {
	if a.bulk == nil {
		return nil, nil
	}
	return a.bulk.Wait(ctx)
}
