package exportsource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// messageBytes ends a message of rows.
const messageBytes = 128 << 10

var errPageFull = errors.New("the page is full")

// Serve runs a request of a Remote in the caller's session. send must not keep its message.
func Serve(ctx context.Context, session *broker.Session, body []byte, send func(message []byte) error) error {
	rights, err := session.Rights(access.Read)
	if err != nil {
		return err
	}
	req, err := parseRequest(body)
	if err != nil {
		return fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	if err := session.Stale(); err != nil {
		return err
	}
	selected, err := authorize(ctx, session, rights, req.Query)
	if err != nil {
		return err
	}
	source, err := ofSession(session)
	if err != nil {
		return err
	}
	source.limited = !rights.Streams.Has("")
	out := &response{send: send, rows: []byte{rowsMessage}}
	if req.Step == stepPrepare {
		unpublished, err := source.awaitSelected(ctx, selected)
		if err != nil {
			return err
		}
		return out.event(event{Prepared: &Prepared{Deployment: session.Deployment(), LimitedTo: selected.LimitedTo, Unpublished: unpublished}})
	}
	if req.Deployment != session.Deployment() {
		return fmt.Errorf("%w: the export began with the deployment %s, but this server has %s; check --server", broker.ErrInvalid, req.Deployment, session.Deployment())
	}
	if !slices.Equal(req.Query.LimitedTo, selected.LimitedTo) {
		return session.RefuseLimited(rights, access.Read, "its prefixes are not those with which the export began; run the command again")
	}
	return source.serve(ctx, req, rights.Streams, out)
}

func parseRequest(body []byte) (req request, _ error) {
	if err := json.Unmarshal(body, &req); err != nil {
		return req, fmt.Errorf("the body is not a request of strandline export: %w", err)
	}
	q := req.Query
	switch {
	case req.Version != protocolVersion:
		return req, fmt.Errorf("this server exports with protocol version %d, not %d; use strandline export of the server's release", protocolVersion, req.Version)
	case !slices.Contains([]step{stepPrepare, stepStart, stepRead, stepLosses}, req.Step):
		return req, fmt.Errorf("the step %.64q is unknown; use strandline export of the server's release", req.Step)
	case q.Parts < 0 || q.Parts > 0 && (q.Part < 1 || q.Part > q.Parts):
		return req, fmt.Errorf("there is no part %d of %d", q.Part, q.Parts)
	}
	return req, streamops.CheckPrefix(q.Prefix)
}

// authorize returns the query with the prefix of its topic and the limits of the token. A refusal does not
// depend on which streams or topics exist.
func authorize(ctx context.Context, session *broker.Session, rights access.Rights, q Query) (Query, error) {
	q.LimitedTo = nil
	if q.Topic != "" {
		topics, err := topic.LoadPrefix(ctx, session.Catalog())
		if err != nil {
			return q, err
		}
		if err := topics.CheckName(q.Topic); err != nil {
			return q, fmt.Errorf("%w: %w", broker.ErrInvalid, err)
		}
		q.Prefix = topics.Streams(q.Topic)
	}
	within := rights.Streams.Within(q.Prefix)
	if q.Topic != "" || len(within) == 0 || rights.Streams.Has(q.Prefix) {
		return q, session.CheckStream(rights, access.Read, q.Prefix)
	}
	for _, prefix := range slices.Sorted(slices.Values(within)) {
		if n := len(q.LimitedTo); n == 0 || !strings.HasPrefix(prefix, q.LimitedTo[n-1]) {
			q.LimitedTo = append(q.LimitedTo, prefix)
		}
	}
	return q, nil
}

func (s *Source) serve(ctx context.Context, req request, allowed access.Prefixes, out *response) error {
	if req.Step == stepStart {
		start, err := s.Start(ctx, req.Query)
		if err != nil {
			return err
		}
		return out.event(event{Start: &start})
	}
	cursor, err := parseCallersCursor(req.Cursor, allowed)
	if err != nil {
		return fmt.Errorf("%w: the export's cursor: %w", broker.ErrInvalid, err)
	}
	h := out.handler(cursor, req.PageBytes)
	if req.Step == stepLosses {
		return s.listLosses(ctx, req.Query, cursor, h)
	}
	result, err := s.Read(ctx, req.Query, cursor, h)
	if errors.Is(err, ErrDiverged) {
		return divergedError{err}
	}
	full := errors.Is(err, errPageFull)
	if err != nil && !full {
		return err
	}
	return out.event(event{Page: &pageEnd{Cursor: cursor, Result: result, More: full}})
}

// divergedError gives ErrDiverged the code of a position from another history.
type divergedError struct{ error }

func (divergedError) Is(kind error) bool { return kind == catalog.ErrForked }

// listLosses reports what a Read would, if its handler refused at once.
func (s *Source) listLosses(ctx context.Context, q Query, c *Cursor, h Handler) error {
	h.Stale, h.Removed = func([]Stale) error { return nil }, nil
	r, _, err := s.beginRead(ctx, q, c, h)
	if err != nil {
		return err
	}
	return r.reportUnreached(ctx, nil)
}

// response batches rows, and keeps them in order with the events.
type response struct {
	send     func([]byte) error
	rows     []byte
	stream   string // of the last row
	progress *progress
}

func (r *response) handler(c *Cursor, pageBytes int64) Handler {
	announced := false
	h := Handler{
		Row: func(row *Row) error {
			if c.Kafka && !announced {
				announced = true
				if err := r.event(event{Kafka: true}); err != nil {
					return err
				}
			}
			return r.row(row)
		},
		Lost:     func(losses []Loss) error { return r.event(event{Lost: losses}) },
		Stale:    r.stale,
		Removed:  r.removed,
		Progress: func(done, total uint64) { r.progress = &progress{done, total} },
	}
	if pageBytes > 0 {
		h.Save, h.SaveBytes = func() error { return errPageFull }, pageBytes
	}
	return h
}

func (r *response) row(row *Row) error {
	r.rows, r.stream = row.Append(r.rows, r.stream), row.Stream
	if len(r.rows) < messageBytes {
		return nil
	}
	latest := r.progress
	if latest == nil {
		return r.flush()
	}
	r.progress = nil
	return r.event(event{Progress: latest})
}

func (r *response) stale(stale []Stale) error {
	found := make([]remoteStale, len(stale))
	for i, finding := range stale {
		found[i] = remoteStale{Stale: finding, Continues: finding.Inherited}
		for _, name := range finding.Streams {
			found[i].Names = append(found[i].Names, []byte(name))
		}
	}
	return r.event(event{Stale: found})
}

// removed keeps each message small, because a removal can have 64 KiB of positions.
func (r *response) removed(removals []Removal) error {
	const perMessage = 64
	for some := range slices.Chunk(removals, perMessage) {
		if err := r.event(event{Removed: some}); err != nil {
			return err
		}
	}
	return nil
}

func (r *response) flush() error {
	if len(r.rows) == 1 {
		return nil
	}
	message := r.rows
	r.rows = r.rows[:1]
	return r.send(message)
}

func (r *response) event(e event) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	return r.send(append([]byte{eventMessage}, text...))
}
