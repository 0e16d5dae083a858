package httpapi

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Rows that are already parsed are encoded again for their owner. They come from OTLP, from a
// multi-stream request, or from an append whose shard moved while it was read.

// asWriterTimeout bounds one append for a caller with broker.ForwardAsWriter.
const asWriterTimeout = 10 * time.Second

var errNoPositions = errors.New("the response does not have the rows' positions")

func streamPath(stream string) string {
	return "/v1/streams/" + strings.ReplaceAll(url.PathEscape(stream), ".", "%2E")
}

// Append implements broker.Remote.
func (p *Remote) Append(ctx context.Context, owner string, c broker.Caller, a *broker.Append) (localtier.Result, error) {
	query := url.Values{}
	if a.Producer.ID != "" {
		query.Set("producer", a.Producer.ID)
		query.Set("sequence", strconv.FormatUint(a.Producer.Sequence, 10))
	}
	if a.IfLast != "" {
		query.Set("if_last", a.IfLast)
	}
	lines := plainRows(a.Rows)
	call := appendCall(c, a, streamPath(a.Stream)+"/rows", query, lines)
	call.body = encodeRows(nil, a.Rows, lines)
	ctx, cancel := context.WithTimeout(ctx, p.timeoutOf(&call, a.Ack))
	defer cancel()
	got, err := callPeer[Appended](ctx, p, owner, call)
	if err == nil && got.Rows != len(a.Rows) {
		err = &broker.UnreachableError{Owner: owner, Cause: errNoPositions, Sent: true}
	}
	return got.result(), err
}

func (p *Remote) timeoutOf(call *peerCall, ack localtier.Ack) time.Duration {
	if call.asWriter {
		return asWriterTimeout
	}
	return p.appendTime(ack)
}

func (a *Appended) result() localtier.Result {
	return localtier.Result{Epoch: a.Epoch, Shard: a.Shard, Term: a.Term, First: a.First, Last: a.Last, Repeated: a.Repeated, Pending: a.Pending}
}

// appendCall returns the request for re-encoded rows, without its body.
func appendCall(c broker.Caller, a *broker.Append, path string, query url.Values, lines bool) peerCall {
	if a.Ack != localtier.AckDefault {
		query.Set("ack", string(a.Ack))
	}
	if a.ConfirmLater {
		query.Set("confirm", "later")
	}
	call := callFor(c, http.MethodPost, path+"?"+query.Encode())
	call.keepsToken, call.callerName = a.Limited(), a.CallerName()
	call.header.Set("Content-Type", ndjsonType)
	if lines {
		call.header.Set("Content-Type", "application/octet-stream")
	}
	if a.Key != "" {
		call.header.Set(idempotencyHeader, a.Key)
	}
	if a.Request != "" {
		call.header.Set(producersOfHeader, a.Request)
	}
	return call
}

// plainRows reports whether the rows can be sent as one line each.
func plainRows(rows []segment.Row) bool {
	return !slices.ContainsFunc(rows, func(r segment.Row) bool {
		return r.Time != noTime || len(r.Txn) > 0 || bytes.IndexByte(r.Payload, '\n') >= 0
	})
}

// encodeRows uses base64 in NDJSON, because escaped text can be six times as long.
func encodeRows(b []byte, rows []segment.Row, lines bool) []byte {
	for i := range rows {
		r := &rows[i]
		if lines {
			b = append(append(b, r.Payload...), '\n')
			continue
		}
		b = base64.StdEncoding.AppendEncode(append(b, `{"payload_base64":"`...), r.Payload)
		if len(r.Txn) > 0 {
			b = base64.StdEncoding.AppendEncode(append(b, `","txn_base64":"`...), r.Txn)
		}
		if r.Time != noTime {
			b = time.Unix(0, r.Time).UTC().AppendFormat(append(b, `","ts":"`...), time.RFC3339Nano)
		}
		b = append(b, "\"}\n"...)
	}
	return b
}

// AppendMany implements broker.Remote.
func (p *Remote) AppendMany(ctx context.Context, owner string, c broker.Caller, appends []broker.Append) ([]broker.AppendResult, error) {
	lines := !slices.ContainsFunc(appends, func(a broker.Append) bool { return !plainRows(a.Rows) })
	call := appendCall(c, &appends[0], "/v1/rows", url.Values{}, lines)
	for _, a := range appends {
		// The fields are in the order of clientAppendHeader.
		b := appendText(append(call.body, `{"stream":`...), []byte(a.Stream))
		b = strconv.AppendInt(append(b, `,"rows":`...), int64(len(a.Rows)), 10)
		if a.Producer.ID != "" {
			b = appendText(append(b, `,"producer":`...), []byte(a.Producer.ID))
			b = strconv.AppendUint(append(b, `,"sequence":`...), a.Producer.Sequence, 10)
		}
		if a.IfLast != "" {
			b = appendText(append(b, `,"if_last":`...), []byte(a.IfLast))
		}
		call.body = encodeRows(append(b, "}\n"...), a.Rows, lines)
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeoutOf(&call, appends[0].Ack))
	defer cancel()
	got, err := callPeer[appendResults](ctx, p, owner, call)
	refused, _ := errors.AsType[*ownerRefusal](err)
	switch {
	case refused != nil && refused.Status == http.StatusRequestEntityTooLarge:
		return nil, errors.ErrUnsupported // encoding can enlarge a body
	case err != nil:
		return nil, err
	case len(got.Results) != len(appends):
		return nil, &broker.UnreachableError{Owner: owner, Cause: errNoPositions, Sent: true}
	}
	results := make([]broker.AppendResult, len(appends))
	for i, res := range got.Results {
		switch {
		case res.Appended != nil:
			results[i].Result = res.result()
		case res.Error == nil:
			results[i].Err = &broker.UnreachableError{Owner: owner, Cause: errNoPositions, Sent: true}
		case res.Error.Status == http.StatusMisdirectedRequest:
			results[i].Err = localtier.ErrNotOwner
		case call.asWriter && overloaded(res.Error):
			// Without a result it is sent by itself, and that response has the Retry-After that OTLP passes on.
		default:
			results[i].Err = &ownerRefusal{problem: *res.Error}
		}
	}
	return results, nil
}

// overloaded reports whether an owner stored none of an append's rows for lack of capacity.
func overloaded(p *problem) bool {
	return p.Durable == nil && (p.Code == "backpressure" || p.Code == "disk-full")
}
