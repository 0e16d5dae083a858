package httpapi

import (
	"context"
	"errors"
	"iter"
	"net/http"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// pull streams the rows after a consumer's cursor, each with its token. The cursor stays,
// unless only deleted rows follow it.
func (s *server) pull(w http.ResponseWriter, r *http.Request, c segment.Chain) error {
	limit, err := limitOf(r.URL.Query().Get("limit"), defaultPull, MaxPull)
	if err != nil {
		return err
	}
	if responded, err := s.pullBacklog(w, r, c, limit); responded || err != nil {
		return err
	}
	name := r.PathValue("name")
	if !s.mine(c) {
		got, err := s.consumer(r.Context(), c, name)
		if err != nil {
			return err
		}
		term, err := absorbedTerm(r.Context(), s.Catalog, c)
		if err != nil {
			return err
		}
		s.stream(w, r, limit, rowSeq{rows: s.coldPull(r.Context(), c, got, limit), term: term})
		return nil
	}
	rows, err := s.Writer.Pull(r.Context(), c.Shard, name, limit)
	var notLocal *localtier.NotLocalError
	if errors.As(err, &notLocal) {
		// Pull made the consumer if there was none. What is before its local rows is in the bucket.
		got, err := s.consumer(r.Context(), c, name)
		if err != nil {
			return err
		}
		s.stream(w, r, limit, rowSeq{rows: s.deliveries.track(c, c, name, s.coldPull(r.Context(), c, got, limit)), term: s.term(c)})
		return nil
	}
	if err != nil {
		return err
	}
	s.stream(w, r, limit, rowSeq{term: s.term(c), rows: s.deliveries.track(c, c, name, func(yield func(coldload.ShardRow, error) bool) {
		for _, row := range rows {
			if !yield(coldload.ShardRow{Stream: row.Stream, Epoch: c.Epoch, Row: row.Row}, nil) {
				return
			}
		}
	})})
	return nil
}

// coldPull yields a page that starts in the bucket.
func (s *server) coldPull(ctx context.Context, c segment.Chain, k localtier.ConsumerStatus, limit int) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		empty := true
		for row, err := range s.source(c).RowsWithin(ctx, c, k.Cursor+1, coldload.Bounds{Limit: limit}) {
			if empty = false; !yield(row, err) {
				return
			}
		}
		if !empty || k.Lag == 0 {
			return
		}
		// The response is correct without it, and a reader's catalog may be read-only.
		if err := s.skipDeleted(ctx, c, k); err != nil {
			s.Logger.WarnContext(ctx, "could not move a consumer past deleted rows", "chain", c.String(), "consumer", k.Name, "err", err)
		}
	}
}

// skipDeleted acknowledges the rows that k was lagging by, all of which are deleted. The
// consumer has no row to acknowledge them with, and would block retention.
func (s *server) skipDeleted(ctx context.Context, c segment.Chain, k localtier.ConsumerStatus) error {
	now, err := s.consumer(ctx, c, k.Name)
	if err != nil || now.Cursor != k.Cursor {
		return err
	}
	last := k.Cursor + segment.Seq(k.Lag)
	if s.mine(c) {
		_, err = s.Writer.Ack(ctx, c.Shard, k.Name, last)
	} else {
		_, err = s.Catalog.AckClosed(ctx, c, k.Name, last)
	}
	return err
}

// term is the one that this owner gives its rows' tokens of.
func (s *server) term(c segment.Chain) segment.Term {
	if t := s.Tail.owner(c); t != nil {
		return t.terms[c.Shard]
	}
	return 0
}
