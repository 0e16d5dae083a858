package wal

import (
	"context"
	"time"

	"github.com/strandline/strandline/segment"
)

// AppendHole queues a gap frame and sets h.First, as AppendBatch does for rows. delay is as in
// AppendOptions. Releases before 0.5.0 refuse to open a log that has such a frame.
func (l *Log) AppendHole(ctx context.Context, h *segment.Hole, delay time.Duration) (Ticket, error) {
	return l.appendDelayed(ctx, delay, func() (Ticket, error) {
		h.First = l.head.next
		payload, err := segment.AppendHole(nil, h)
		if err != nil {
			return Ticket{}, err
		}
		r, err := l.room(len(payload), 0)
		if err != nil {
			return Ticket{}, err
		}
		buf, mark := segment.BeginFrame(r.buf)
		return l.enqueue(r, append(buf, payload...), mark, segment.KindGap, segment.Seq(h.Rows))
	})
}
