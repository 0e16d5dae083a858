package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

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
	producer string // empty: the next call begins a new one
	sequence uint64 // of the last call
	last     previousAppend
	bulk     *MultiAppender // of Send; may be nil
	combines bool           // its appends may share requests with other calls
}

// NewAppender makes one; it asks nobody. Key, Producer and Sequence of the options are the
// Appender's to choose.
func (c *Client) NewAppender(stream string, o AppendOptions) *Appender {
	o.Key, o.Producer, o.Sequence, o.ReportRepeat = "", "", 0, false
	return &Appender{client: c, stream: stream, options: o, combines: true}
}

// Append is Client.Append. After an error the next call begins with a new number.
func (a *Appender) Append(ctx context.Context, rows []segment.Row) (got Appended, err error) {
	if a.bulk != nil && len(a.bulk.groups) > 0 {
		return got, fmt.Errorf("%w: Append would overtake the rows of Send: call Wait first", ErrConfig)
	}
	if err := a.client.takeLoss(); err != nil {
		return got, err
	}
	if a.options.AtMostOnce {
		got, err = a.client.Append(ctx, a.stream, rows, a.options)
	} else {
		a.advance()
		got, err = a.send(ctx, rows)
	}
	if err != nil {
		return got, err
	}
	a.acknowledged(ctx, got)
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

// send appends under the current sequence.
func (a *Appender) send(ctx context.Context, rows []segment.Row) (Appended, error) {
	got, err := a.attempt(ctx, rows)
	if a.behind(err) {
		// The owner's disk went with numbers that were acknowledged locally: its heir knows
		// less of this producer, and refuses the gap. It has none of these rows, so they are
		// a new producer's. Its name lets salvage recognise an attempt that reached that disk.
		a.client.reportLoss(a.last.ofStream)
		a.producer, a.sequence = segment.ResumedProducer(a.producer, a.sequence), 0
		a.advance()
		got, err = a.attempt(ctx, rows)
	}
	if err != nil {
		a.producer = "" // whether the number is taken is not known
	}
	return got, err
}

// advance takes the next sequence.
func (a *Appender) advance() {
	if a.producer == "" {
		a.producer, a.sequence = "appender-"+uuid.NewString(), 0
	}
	a.sequence++
}

func (a *Appender) attempt(ctx context.Context, rows []segment.Row) (Appended, error) {
	o := a.options
	o.Producer, o.Sequence = a.producer, a.sequence
	if a.combines {
		return a.client.Append(ctx, a.stream, rows, o)
	}
	return a.client.appendOnce(ctx, a.stream, rows, o)
}

// behind says whether the shard expects a lower number.
func (a *Appender) behind(err error) bool {
	var p *Problem
	return errors.As(err, &p) && errors.Is(p, ErrSequence) && p.Expect != nil && *p.Expect < a.sequence
}
