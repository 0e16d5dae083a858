package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/segment"
)

// ofShard serves a route of the shard in the path, in the epoch of ?epoch= if that is given.
type ofShard func(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error

func (s *server) onShard(serve ofShard) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ref, err := shardOf(r)
		if err == nil {
			err = serve(w, r, s.session(w, r), ref)
		}
		if err != nil {
			s.fail(w, r, err)
		}
	}
}

func shardOf(r *http.Request) (ref broker.ShardRef, _ error) {
	text := r.PathValue("shard")
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || strings.HasPrefix(text, "+") {
		return ref, fmt.Errorf("%w: shard %q: must be a shard number", broker.ErrInvalid, text)
	}
	ref.Shard = segment.Shard(n)
	if text := r.URL.Query().Get("epoch"); text != "" {
		e, err := strconv.ParseUint(text, 10, 32)
		if err != nil || e == 0 {
			return ref, fmt.Errorf("%w: epoch=%q: use a number from 1", broker.ErrInvalid, text)
		}
		ref.Epoch = segment.Epoch(e)
	}
	return ref, nil
}

// shardRows streams NDJSON as a stream's read does, all streams of a shard in its order.
func (s *server) shardRows(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	b, err := asksOf(r, session.Chain(ref).Epoch)
	if err != nil {
		return err
	}
	if err := checkShardEpoch(w, r, session, ref, b.Range); err != nil {
		return err
	}
	b.manyStreams = true
	noteAssumedUTC(w, b.assumedUTC)
	s.decodeFields(r, session, b.filter)
	if b.follow {
		s.follow(w, r, &b, func(out feed.Sink) error { return session.FollowShard(r.Context(), ref, b.Range, out) })
		return nil
	}
	s.reading(func(w http.ResponseWriter, r *http.Request) {
		origin, rows := session.ReadShard(r.Context(), ref, b.Range)
		setOrigin(w, origin)
		s.sendRows(w, r, session, &b, rows)
	}).ServeHTTP(w, r)
	return nil
}
