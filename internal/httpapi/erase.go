package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// erase has no time limit, because it reads the whole selection.
func (s *server) erase(w http.ResponseWriter, r *http.Request) {
	writeWithin(w, unaryTime+writeTime)
	body, err := readEraseRequest(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	session, response := s.session(w, r), &eraseResponse{w: w, contentType: jsonType}
	if body.showRows {
		body.Show, response.contentType = response.sendRow, ndjsonType
	}
	stop := response.keepAlive()
	out, err := Erase(r.Context(), session, body.EraseRequest, s.NewDecoder)
	stop()
	s.finishErasure(response, r, &out, err)
}

// Erase runs a request in a session, for the route and for a command without a server. With
// broker.ErrUnchecked, it returns the result too. openDecoder may be nil.
func Erase(ctx context.Context, session *broker.Session, r sdk.EraseRequest, openDecoder func(onlyTopic string) SchemaDecoder) (sdk.Erased, error) {
	newDecoder := matchDecoders(ctx, session, &r, openDecoder)
	q, err := eraseQuery(&r, newDecoder)
	if err != nil {
		return sdk.Erased{}, err
	}
	if r.Show != nil {
		q.Show = showTo(r.Show, newDecoder)
	}
	done, err := session.Erase(ctx, q)
	if err != nil && !errors.Is(err, broker.ErrUnchecked) {
		return sdk.Erased{}, err
	}
	return erasedOf(&r, &done), err
}

func erasedOf(r *sdk.EraseRequest, done *broker.Erased) sdk.Erased {
	receipt := &done.Receipt
	out := sdk.Erased{
		Rows: done.Rows, Superseded: done.Superseded, Streams: done.Streams, Searched: done.Searched,
		Unchecked: done.Unchecked, Uncertain: done.Uncertain, Reviewed: done.Reviewed,
		Missing: done.Missing, MissingSample: done.MissingSample, MissingFields: done.MissingFields, DryRun: r.DryRun,
		SelectedStreams: done.Selected, LimitedTo: done.LimitedTo, Refusal: done.Refusal,
		Receipt: receipt.ID, ReceiptRows: receipt.Rows, Reference: receipt.Reference, State: string(receipt.State), Deadline: receipt.Deadline,
	}
	out.Partial = len(receipt.Gaps()) > 0
	out.Matches, out.UnmatchedValues = matchesOf(r, done.Values)
	for _, u := range done.Sample {
		if uint64(len(out.UncheckedSample)) == done.Unchecked { // the others were reviewed
			break
		}
		rows := sdk.UncheckedRows{Stream: u.Stream, First: sdk.Position(u.First), Last: sdk.Position(u.Last), Rows: u.Rows, Reason: u.Reason}
		out.UncheckedSample = append(out.UncheckedSample, rows)
	}
	return out
}

// eraseQuery builds the matcher, unless there are only positions.
func eraseQuery(r *sdk.EraseRequest, newDecoder func() rowformat.RecordDecoder) (broker.Erase, error) {
	q := broker.Erase{Stream: r.Stream, Topic: r.Topic, Positions: r.Positions, Reference: r.Reference, KeepReviewed: r.KeepReviewed, DryRun: r.DryRun}
	if prefix := r.Prefix; r.AllStreams || prefix != "" {
		q.Prefix = &prefix
	}
	criteria, err := criteriaOf(r)
	if err != nil {
		return q, fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	if criteria.Empty() {
		return q, nil
	}
	if err := checkPlaceholders(r); err != nil {
		return q, err
	}
	matcher, err := rowformat.NewMatcher(criteria)
	if errors.Is(err, rowformat.ErrCombine) {
		return q, fmt.Errorf("%w: there are several conditions (each path of where, contains, and keys); set all if a row must meet each of them, or any if one is enough", broker.ErrInvalid)
	}
	if err != nil {
		return q, fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	matcher.SetDecoders(newDecoder)
	q.NewMatch, q.Values, q.Digest = matcher.NewEraseMatch, matcher.Values(), digestOf(r)
	q.Fields, q.Judge, q.MustMatch = fieldsOf(r, matcher), refuseBroadValues(r), requiredValues(r)
	q.HasKeys, q.ByKeyOnly = len(r.Keys) > 0, criteria.OnlyKeys()
	return q, nil
}

func criteriaOf(r *sdk.EraseRequest) (rowformat.Criteria, error) {
	criteria := rowformat.Criteria{Where: r.Where, Contains: r.Contains, Substring: r.Substring}
	switch {
	case len(r.Positions) > rowformat.MaxMatchValues:
		return criteria, fmt.Errorf("one request can have %d positions; split them", rowformat.MaxMatchValues)
	case len(r.MaybeLists) > maxMaybeLists:
		return criteria, fmt.Errorf("one request can have %d typed values with a comma or a semicolon (maybe_lists); put them in a file, in quotes", maxMaybeLists)
	case r.All && r.Any:
		return criteria, errors.New("all and any exclude each other; choose one")
	case r.All && len(r.Positions) > 0:
		return criteria, errors.New("a position erases its row whatever that has, so it cannot be combined with all; send two requests")
	case r.Substring && len(r.Contains) == 0:
		return criteria, errors.New("substring applies only to contains; give a text, or leave it out")
	case r.All:
		criteria.Combine = rowformat.All
	case r.Any:
		criteria.Combine = rowformat.Any
	}
	for _, key := range r.Keys {
		criteria.Keys = append(criteria.Keys, []byte(key))
	}
	return criteria, nil
}
