package httpapi

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"

	"github.com/strandline/strandline/internal/service/broker"
)

// parseOffset reads the Kafka offset at which a read starts, if it has one.
func (b *bounds) parseOffset(r *http.Request) error {
	q := r.URL.Query()
	if !q.Has("offset") {
		return nil
	}
	offset, err := strconv.ParseInt(q.Get("offset"), 10, 64)
	if err != nil || offset < 0 {
		return fmt.Errorf("%w: offset=%.64q: use a number from 0 to 2^63-1", broker.ErrInvalid, q.Get("offset"))
	}
	if b.follow || slices.ContainsFunc([]string{"from", "after", "to", "tail"}, q.Has) {
		return fmt.Errorf("%w: offset cannot be combined with from, after, to, tail or follow", broker.ErrInvalid)
	}
	b.offset = &offset
	return nil
}

func (s *server) readWithin(ctx context.Context, session *broker.Session, stream string, b *bounds) (broker.Origin, iter.Seq2[broker.Row, error], error) {
	if b.offset != nil {
		return s.Stack.Topics.For(session).ReadFromOffset(ctx, stream, *b.offset, b.Range)
	}
	origin, rows := session.Read(ctx, stream, b.Range)
	return origin, rows, nil
}
