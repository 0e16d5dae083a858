package httpapi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// parseOffset reads the Kafka offset at which a read starts, if it has one.
func (b *bounds) parseOffset(r *http.Request) error {
	q := r.URL.Query()
	if !q.Has("offset") {
		return nil
	}
	offset, err := offsetIn(q, "offset")
	if err != nil {
		return err
	}
	if b.follow || slices.ContainsFunc([]string{"from", "after", "to", "tail"}, q.Has) {
		return fmt.Errorf("%w: offset cannot be combined with from, after, to, tail or follow", broker.ErrInvalid)
	}
	b.offset = &offset
	return nil
}

func offsetIn(q url.Values, name string) (int64, error) {
	offset, err := strconv.ParseInt(q.Get(name), 10, 64)
	if err != nil || offset < 0 {
		return 0, fmt.Errorf("%w: %s=%.64q: use a number from 0 to 2^63-1", broker.ErrInvalid, name, q.Get(name))
	}
	return offset, nil
}

// startAtOffset turns from_offset into a position. Unlike offset, it must be within the partition.
func (s *server) startAtOffset(w http.ResponseWriter, r *http.Request, session *broker.Session, b *bounds) error {
	ctx, q, stream := r.Context(), r.URL.Query(), r.PathValue("stream")
	if !q.Has("from_offset") {
		return nil
	}
	offset, err := offsetIn(q, "from_offset")
	if err != nil {
		return err
	}
	if slices.ContainsFunc([]string{"from", "after", "tail", "offset"}, q.Has) {
		return fmt.Errorf("%w: from_offset cannot be combined with from, after, tail or offset", broker.ErrInvalid)
	}
	if b.From != (segment.Pos{}) { // an event stream resumes at its Last-Event-ID
		return nil
	}
	release, err := session.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	b.From, err = s.Stack.Topics.For(session).StartAtOffset(ctx, stream, offset)
	if errors.Is(err, broker.ErrUnpublished) {
		setOrigin(w, session.RecordedOrigin(ctx, stream))
	}
	return err
}

func (s *server) readWithin(ctx context.Context, session *broker.Session, stream string, b *bounds) (broker.Origin, iter.Seq2[broker.Row, error], error) {
	if b.offset != nil {
		return s.Stack.Topics.For(session).ReadFromOffset(ctx, stream, *b.offset, b.Range)
	}
	b.Borrow = true // each row is encoded before the next is read
	origin, rows := session.Read(ctx, stream, b.Range)
	return origin, rows, nil
}
