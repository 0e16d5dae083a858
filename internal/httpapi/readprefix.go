package httpapi

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// readPrefix streams the rows of all streams with a prefix, as read does those of one.
func (s *server) readPrefix(w http.ResponseWriter, r *http.Request) {
	if err := s.sendPrefix(w, r, s.session(w, r)); err != nil {
		s.fail(w, r, err)
	}
}

func (s *server) sendPrefix(w http.ResponseWriter, r *http.Request, session *broker.Session) error {
	query := r.URL.Query()
	b, err := asksOf(r, session.Epoch())
	if err != nil {
		return err
	}
	noteAssumedUTC(w, b.assumedUTC)
	s.decodeFields(r, session, b.filter)
	b.manyStreams, b.byPrefix = true, true
	q := broker.PrefixRead{Prefix: query.Get("prefix"), Since: b.Since, Until: b.Until, Limit: b.Limit, Filter: b.Filter, Published: b.Published}
	if !query.Has("shard") && !query.Has("from") {
		s.sendRows(w, r, session, &b, session.ReadPrefix(r.Context(), q))
		return nil
	}
	shard, err := strconv.ParseUint(query.Get("shard"), 10, 32)
	if err != nil || b.From.Seq == 0 || b.Token != nil {
		return fmt.Errorf("%w: a read by prefix has no position; use since, or read one stream", broker.ErrInvalid)
	}
	if err := checkShardEpoch(w, r, session, broker.ShardRef{Shard: segment.Shard(shard)}, b.Range); err != nil {
		return err
	}
	origin, rows := session.ReadPrefixOwned(r.Context(), q, segment.Chain{Epoch: b.From.Epoch, Shard: segment.Shard(shard)}, b.From.Seq)
	setOrigin(w, origin)
	s.sendRows(w, r, session, &b, rows)
	return nil
}
