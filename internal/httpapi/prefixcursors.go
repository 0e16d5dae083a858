package httpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// prefixCursorPattern leaves the prefix to the query, because it can be empty.
const prefixCursorPattern = "/v1/prefix-cursors/{name}"

// maxReceiptBody fits the receipt of a member that holds thousands of shards.
const maxReceiptBody = 1 << 20

// batchEnd is the last line of a pull. A truncated response therefore cannot be acknowledged.
type batchEnd struct {
	Ack     string `json:"ack,omitempty"`
	More    bool   `json:"more"`
	Skipped bool   `json:"skipped,omitempty"`
}

func prefixCursorOf(r *http.Request) streamops.PrefixCursorID {
	return streamops.PrefixCursorID{Prefix: r.URL.Query().Get("prefix"), Name: r.PathValue("name")}
}

func memberOf(r *http.Request) string { return r.URL.Query().Get("member") }

var errNoPrefix = fmt.Errorf("%w: prefix is required; an empty one selects all streams", broker.ErrInvalid)

// onPrefixCursor completes a route of a prefix cursor. A reader passes the request on to a writer.
func (s *server) onPrefixCursor(r route) route {
	here := r.serve
	r.off, r.kind = !s.Broker.ManagesStreams(), broker.NamesStreams
	r.query = append(r.query, "prefix")
	r.serve = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case !req.URL.Query().Has("prefix"):
			s.fail(w, req, errNoPrefix)
		case s.Broker.Role() == broker.RoleReader:
			s.relayToWriter(w, req, r)
		default:
			here.ServeHTTP(w, req)
		}
	})
	return r
}

func (s *server) relayToWriter(w http.ResponseWriter, r *http.Request, to route) {
	session := s.session(w, r)
	remote, relays := s.Broker.Options().Remote.(*Remote)
	if !relays {
		s.fail(w, r, broker.ErrReadOnly)
		return
	}
	relaying := &server{Deps: s.Deps, places: s.places}
	relaying.Remote = remote
	f := &forwarding{server: relaying, route: to, w: w, r: r}
	var err error
	if f.body, err = readAll(r.Body, nil, 0, func(int) error { return nil }); err != nil {
		s.fail(w, r, err)
		return
	}
	if !take(s.places.follows, accountOf(w), func() { err = session.DeliverToWriter(r.Context(), memberOf(r), f.relay) }) {
		err = broker.ErrBusy
	}
	if err != nil {
		s.fail(w, r, err)
	}
}

// pullPrefix counts as a follower, because the reads for it are admitted separately.
func (s *server) pullPrefix(w http.ResponseWriter, r *http.Request) {
	var err error
	if !take(s.places.follows, accountOf(w), func() { err = s.sendPrefixBatch(w, r) }) {
		err = broker.ErrBusy
	}
	if err != nil {
		s.fail(w, r, err)
	}
}

// sendPrefixBatch has written no response if it returns an error.
func (s *server) sendPrefixBatch(w http.ResponseWriter, r *http.Request) error {
	session, query := s.session(w, r), r.URL.Query()
	limit, limitErr := limitOf(query.Get("limit"), defaultPull, MaxPull)
	wait, waitErr := waitOf(r)
	skip, skipErr := boolParam(query, "skip_expired")
	if err := cmp.Or(limitErr, waitErr, skipErr, mustAccept(r.Header, ndjsonType, jsonType)); err != nil {
		return err
	}
	batch, err := session.PullPrefix(r.Context(), prefixCursorOf(r), broker.PrefixPull{Member: memberOf(r), Limit: limit, Wait: wait, SkipExpired: skip})
	if err != nil {
		return err
	}
	end := batchEnd{More: !batch.CaughtUp, Skipped: batch.Skipped}
	if batch.Receipt != nil {
		end.Ack = batch.Receipt.String()
	}
	out := s.newBatchWriter(w, r, session)
	defer out.borrowBuffer()()
	markOpenTransaction(w, session)
	if out.writeBatch(batch.Rows, end) == nil {
		_ = out.finish() // the client may be gone
	}
	return nil
}

// batchWriter writes batches of rows as NDJSON, each followed by a line that describes it.
type batchWriter struct {
	rowWriter
	r       *http.Request
	session *broker.Session
	decoder recordDecoder
}

func (s *server) newBatchWriter(w http.ResponseWriter, r *http.Request, session *broker.Session) *batchWriter {
	w.Header().Set("Content-Type", ndjsonType)
	return &batchWriter{rowWriter: newRowWriter(w, r), r: r, session: session, decoder: s.decoderFor(w, r, session)}
}

// batchTrailer is the line after a batch.
type batchTrailer interface{ endsBatch() }

func (batchEnd) endsBatch() {}

func (o *batchWriter) writeBatch(batch [][]broker.Row, end batchTrailer) error {
	for _, rows := range batch {
		for i := range rows {
			row, token := &rows[i], ""
			if row.Term != 0 {
				token = row.Token().String()
			}
			o.session.Expose(o.r.Context(), row.Stream, &row.Row)
			o.buf = o.decoder.ofRow(&row.Row).addTo(appendLine(o.buf, &row.ShardRow, token))
			if err := o.full(); err != nil {
				return err
			}
		}
	}
	line, err := json.Marshal(end)
	o.buf = append(append(o.buf, line...), '\n')
	return err
}

func (o *batchWriter) finish() error {
	if o.marked && o.session.StoppedAtTransaction() {
		o.buf, o.marked = append(o.buf, openEndLine...), false // instead of endLine
	}
	return o.end()
}

func (s *server) ackPrefix(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	var in struct {
		Ack string `json:"ack"`
	}
	if err := decodeBody(r, &in); err != nil {
		return nil, fmt.Errorf(`%w; send {"ack": "..."} with the ack from the last line of a pull`, err)
	}
	return map[string]string{"status": "acknowledged"}, s.session(w, r).AckPrefix(r.Context(), prefixCursorOf(r), memberOf(r), in.Ack)
}

func (s *server) heartbeatPrefix(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	return map[string]string{"status": "renewed"}, s.session(w, r).HeartbeatPrefix(r.Context(), prefixCursorOf(r), memberOf(r))
}

func (s *server) leavePrefix(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	return map[string]string{"status": "left"}, s.session(w, r).LeavePrefix(r.Context(), prefixCursorOf(r), memberOf(r))
}

func (s *server) resetPrefixCursor(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	to := r.URL.Query().Get("to")
	toEnd := to == "end" || to == "now"
	if !toEnd && to != "" && to != "start" {
		return nil, fmt.Errorf("%w: to=%.64q: a prefix cursor has a position in each shard, so use start or end", broker.ErrInvalid, to)
	}
	return map[string]string{"status": "reset"}, s.session(w, r).ResetPrefixCursor(r.Context(), prefixCursorOf(r), toEnd)
}

func (s *server) removePrefixCursor(w http.ResponseWriter, r *http.Request) (map[string]string, error) {
	return map[string]string{"status": "removed"}, s.session(w, r).RemovePrefixCursor(r.Context(), prefixCursorOf(r))
}
