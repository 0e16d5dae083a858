package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// keepAliveEvery is far below the idle timeouts of common proxies.
const keepAliveEvery = 10 * time.Second

// erase has no time limit, because it reads the whole selection.
func (s *server) erase(w http.ResponseWriter, r *http.Request) {
	writeWithin(w, unaryTime+writeTime)
	request, err := readEraseRequest(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	session := s.session(w, r)
	stop := keepAlive(w, keepAliveEvery)
	out, err := Erase(r.Context(), session, request, s.NewDecoder)
	begun := stop()
	writeWithin(w, writeTime)
	switch {
	case !begun && err != nil:
		s.fail(w, r, err)
	case !begun:
		reply(w, http.StatusOK, out)
	case err != nil:
		p := s.problemFor(err)
		p.RequestID = requestID(w)
		s.log(w, r, p, err)
		_ = json.NewEncoder(w).Encode(map[string]problem{"error": p}) // the client may be gone
	default:
		_ = json.NewEncoder(w).Encode(out) // likewise
	}
}

// keepAlive sends status 200 after an interval, and a space after each. stop reports whether it has sent any.
// The caller must not use w until then.
func keepAlive(w http.ResponseWriter, every time.Duration) (stop func() (begun bool)) {
	stopping, result := make(chan struct{}), make(chan bool)
	go func() {
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		for begun := false; ; begun = true {
			select {
			case <-stopping:
				result <- begun
				return
			case <-ticker.C:
			}
			if !begun {
				w.Header().Set("Content-Type", jsonType)
				w.Header().Set("X-Accel-Buffering", "no")
			}
			writeWithin(w, every+writeTime)
			_, _ = w.Write([]byte{' '}) // a client that is gone cancels the request
			_ = http.NewResponseController(w).Flush()
		}
	}()
	return func() bool {
		close(stopping)
		return <-result
	}
}

// Erase runs a request in a session, for the route and for a command without a server. Unchecked rows are no error.
// newDecoder is nil without a schema registry.
func Erase(ctx context.Context, session *broker.Session, r sdk.EraseRequest, newDecoder func(onlyTopic string) SchemaDecoder) (sdk.Erased, error) {
	q, matcher, err := eraseQuery(&r)
	if err != nil {
		return sdk.Erased{}, err
	}
	if matcher != nil {
		matcher.SetDecoders(matchDecoders(ctx, session, &r, newDecoder))
	}
	done, err := session.Erase(ctx, q)
	if err != nil {
		return sdk.Erased{}, err
	}
	receipt := &done.Receipt
	out := sdk.Erased{
		Rows: done.Rows, Superseded: done.Superseded, Streams: done.Streams, Searched: done.Searched, Unchecked: done.Unchecked,
		Missing: done.Missing, MissingSample: done.MissingSample, DryRun: r.DryRun,
		SelectedStreams: done.Selected, LimitedTo: done.LimitedTo, Refusal: done.Refusal,
		Receipt: receipt.ID, ReceiptRows: receipt.Rows, Reference: receipt.Reference, State: string(receipt.State), Deadline: receipt.Deadline,
	}
	// A row that matches in another way may have the field too.
	sawAllFields := done.Rows == 0 || len(r.Contains)+len(r.Keys)+len(r.Positions) == 0
	if matcher != nil && done.Searched > 0 && sawAllFields {
		out.MissingFields = matcher.UnseenPaths()
	}
	for _, u := range done.Sample {
		rows := sdk.UncheckedRows{Stream: u.Stream, First: sdk.Position(u.First), Last: sdk.Position(u.Last), Rows: u.Rows, Reason: u.Reason}
		out.UncheckedSample = append(out.UncheckedSample, rows)
	}
	return out, nil
}

// eraseQuery returns no matcher if there are only positions.
func eraseQuery(r *sdk.EraseRequest) (broker.Erase, *rowformat.Matcher, error) {
	q := broker.Erase{Stream: r.Stream, Topic: r.Topic, Positions: r.Positions, Reference: r.Reference, DryRun: r.DryRun}
	if prefix := r.Prefix; r.AllStreams || prefix != "" {
		q.Prefix = &prefix
	}
	if len(r.Positions) > rowformat.MaxMatchValues {
		return q, nil, fmt.Errorf("%w: one request can have %d positions; split them", broker.ErrInvalid, rowformat.MaxMatchValues)
	}
	criteria := rowformat.Criteria{Where: r.Where, Contains: r.Contains, Combine: rowformat.Any}
	for _, key := range r.Keys {
		criteria.Keys = append(criteria.Keys, []byte(key))
	}
	if criteria.Empty() {
		return q, nil, nil
	}
	matcher, err := rowformat.NewMatcher(criteria)
	if err != nil {
		return q, nil, fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	q.NewMatch = func() streamops.Match { return matcher.Clone().Match }
	q.HasKeys, q.ByKeyOnly = len(r.Keys) > 0, criteria.OnlyKeys()
	return q, matcher, nil
}
