package exportsource

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/segment"
)

var errBadResponse = errors.New("the server's response is not that of an export; check --server")

// Remote is a Source that runs on a server, within the limits of the caller's token.
type Remote struct {
	transport  Transport
	deployment segment.UUID
}

// Connect returns a Remote, once the selected rows that were acknowledged are uploaded or it has waited long enough.
func Connect(ctx context.Context, transport Transport, q Query) (*Remote, Prepared, error) {
	r := &Remote{transport: transport}
	var prepared *Prepared
	err := r.call(ctx, request{Step: stepPrepare, Query: q}, nil, func(e *event) error {
		prepared = e.Prepared
		return nil
	})
	if err != nil {
		return nil, Prepared{}, err
	}
	if prepared == nil {
		return nil, Prepared{}, errBadResponse
	}
	r.deployment = prepared.Deployment
	return r, *prepared, nil
}

// call takes a nil onRow if it expects no rows.
func (r *Remote) call(ctx context.Context, req request, onRow func(*Row) error, onEvent func(*event) error) error {
	req.Version, req.Deployment = protocolVersion, r.deployment
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	var row Row
	for message, err := range r.transport(ctx, body) {
		switch {
		case err != nil:
		case len(message) > 0 && message[0] == rowsMessage && onRow != nil:
			err = row.DecodeEach(message[1:], onRow)
		case len(message) > 0 && message[0] == eventMessage:
			err = decodeEvent(message[1:], onEvent)
		default:
			err = errBadResponse
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func decodeEvent(text []byte, f func(*event) error) error {
	var e event
	if err := json.Unmarshal(text, &e); err != nil {
		return fmt.Errorf("%w: %w", errBadResponse, err)
	}
	return f(&e)
}

// Start is Source.Start.
func (r *Remote) Start(ctx context.Context, q Query) (Start, error) {
	var start *Start
	err := r.call(ctx, request{Step: stepStart, Query: q}, nil, func(e *event) error {
		start = e.Start
		return nil
	})
	if err != nil {
		return Start{}, err
	}
	if start == nil {
		return Start{}, errBadResponse
	}
	return *start, nil
}

// Read is Source.Read. It makes one request for each Handler.SaveBytes, so no response stays open while the
// handler saves. It also delivers the rows that were published between two requests.
func (r *Remote) Read(ctx context.Context, q Query, c *Cursor, h Handler) (Result, error) {
	read := &remoteRead{Remote: r, cursor: c, handler: h, reported: map[Loss]bool{}}
	for {
		cursor, err := json.Marshal(c)
		if err != nil {
			return Result{}, err
		}
		end, err := read.page(ctx, request{Step: stepRead, Query: q, Cursor: cursor, PageBytes: h.SaveBytes})
		if err != nil {
			return Result{}, err
		}
		*c = *end.Cursor
		if !end.More {
			return end.Result, nil
		}
		if h.Save == nil {
			continue
		}
		if err := h.Save(); err != nil {
			return Result{}, err
		}
	}
}

// remoteRead is one call of Remote.Read.
type remoteRead struct {
	*Remote
	cursor  *Cursor
	handler Handler

	// A later request can repeat these.
	reported     map[Loss]bool
	topicDeleted bool

	refusal          error // of the handler's Lost or Stale
	done, doneBefore uint64
	end              *pageEnd
}

// page discards the rest of a response after a refusal. The server has continued as if the handler had accepted.
func (r *remoteRead) page(ctx context.Context, req request) (*pageEnd, error) {
	r.end, r.doneBefore = nil, r.done
	err := r.call(ctx, req, r.handler.Row, r.handle)
	if r.refusal != nil {
		return nil, cmp.Or(r.listLosses(ctx, req), r.refusal)
	}
	if err != nil {
		return nil, err
	}
	if r.end == nil || r.end.Cursor == nil {
		return nil, errBadResponse
	}
	return r.end, nil
}

func (r *remoteRead) handle(e *event) error {
	switch {
	case e.Stale != nil:
		r.refusal = r.reportStale(e.Stale)
	case e.Lost != nil:
		r.refusal = r.reportLosses(e.Lost)
	case e.Removed != nil && r.handler.Removed != nil:
		return r.handler.Removed(e.Removed)
	case e.Kafka:
		r.cursor.Kafka = true
	case e.Progress != nil && r.handler.Progress != nil:
		r.done = r.doneBefore + e.Progress.Done
		r.handler.Progress(r.done, r.doneBefore+e.Progress.Total)
	case e.Page != nil:
		r.end = e.Page
	}
	return r.refusal
}

func (r *remoteRead) reportStale(found []remoteStale) error {
	var stale []Stale
	for _, finding := range found {
		if finding.Cause == TopicDeleted && r.topicDeleted {
			continue
		}
		r.topicDeleted = r.topicDeleted || finding.Cause == TopicDeleted
		finding.Inherited = finding.Continues
		for _, name := range finding.Names {
			finding.Streams = append(finding.Streams, string(name))
		}
		stale = append(stale, finding.Stale)
	}
	if len(stale) == 0 {
		return nil
	}
	return r.handler.Stale(stale)
}

func (r *remoteRead) reportLosses(losses []Loss) error {
	losses = slices.DeleteFunc(losses, func(l Loss) bool { return r.reported[l] })
	if len(losses) == 0 {
		return nil
	}
	for _, l := range losses {
		r.reported[l] = true
	}
	return r.handler.Lost(losses)
}

// listLosses lets the user accept all losses together.
func (r *remoteRead) listLosses(ctx context.Context, refused request) error {
	refused.Step = stepLosses
	err := r.call(ctx, refused, nil, func(e *event) error {
		_ = r.reportLosses(e.Lost) // the handler has already refused
		return nil
	})
	if err != nil {
		return fmt.Errorf("list the remaining lost rows: %w", err)
	}
	return nil
}
