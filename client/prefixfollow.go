package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// followPrefix reads a prefix in batches, and resumes after the last whole one if a response is interrupted.
func (c *Client) followPrefix(ctx context.Context, q call, o *ReadOptions, yield func(Row, error) bool) error {
	r := &reading{Client: c, q: q, follow: o.Follow, limit: o.Limit, yield: yield}
	if o.Tail > 0 && !o.Follow && (r.limit == 0 || o.Tail < r.limit) { // a resumed read must not run on into newer rows
		r.limit = o.Tail
	}
	if o.Follow {
		r.q.query.Set("follow", "true")
	}
	if o.Tail > 0 || o.From == FromNow {
		r.q.query.Set("tail", strconv.Itoa(o.Tail))
	}
	for {
		a, err := r.do(ctx, &r.q)
		if err != nil {
			return err
		}
		r.moved = false
		err = r.deliverBatches(a)
		if complete := err == nil; r.over || complete && !r.follow {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", q.op, context.Cause(ctx))
		}
		pause, resumes := r.again(a, err)
		if !resumes {
			return fmt.Errorf("%s: %w", q.op, err)
		}
		r.tell(&r.q, err)
		if err := wakeup.Wait(ctx, pause); err != nil {
			return fmt.Errorf("%s: %w", q.op, err)
		}
	}
}

// deliverBatches returns nil if the response is complete.
func (r *reading) deliverBatches(a *answer) error {
	defer a.close()
	silence := r.cfg.Silence
	if !r.follow {
		silence = 0
	}
	in := newLines(a, silence)
	defer in.stop()
	defer r.reportOpenTransaction(&r.q, in)
	for {
		rows, err := in.batch()
		if errors.Is(err, errEnd) {
			return nil
		}
		if err != nil {
			return err
		}
		r.reportOmissions(&r.q, in)
		r.moved = true
		r.q.query.Del("tail")
		r.q.query.Set("after", in.batchEnd.Position)
		for _, row := range rows {
			if r.rows++; !r.yield(row, nil) || r.rows == r.limit {
				r.over = true
				return nil
			}
		}
	}
}
