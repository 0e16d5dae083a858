package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Rows that are already parsed are encoded again for their owner. They come from OTLP, from a
// multi-stream request, or from an append whose shard moved while it was read.

// singleForwards limits the single-stream requests that one multi-stream request causes at once.
const singleForwards = 64

// logsTimeout bounds one forwarded OTLP append. Its sender retries.
const logsTimeout = 10 * time.Second

// Append stores rows at their stream's owner, which it reaches through transport. A zero time
// becomes the owner's time. The owner's refusal is an *OwnerError.
func (p *Peers) Append(ctx context.Context, transport http.RoundTripper, stream string, rows []segment.Row, o localtier.AppendOptions) error {
	for i := range rows {
		rows[i].Time = cmp.Or(rows[i].Time, noTime)
	}
	a := appending{stream: stream, ack: o.Ack, producer: o.Producer, header: http.Header{}, transport: transport, peerTimeout: logsTimeout}
	_, err := p.current.Load().appendRouted(ctx, a, rows)
	return err
}

// appendRouted is appendRows at the stream's owner, if the request may be forwarded.
func (s *server) appendRouted(ctx context.Context, a appending, rows []segment.Row) (localtier.Result, error) {
	if !s.forwards(a.header) || s.Tail.owner(s.streamChain(a.stream)) != nil {
		res, err := s.appendRows(ctx, a, rows)
		switch {
		case err == nil || !unapplied(err):
			return res, err
		case a.header.Get(forwardHeader) == forwardDone:
			return res, &localtier.NotOwnerError{Shard: s.streamChain(a.stream).Shard}
		case !s.forwards(a.header):
			if s.redirectsHere(err) {
				err = s.acrossHandover(ctx, func() (err error) {
					res, err = s.appendRows(ctx, a, rows)
					return err
				})
			}
			return res, err
		}
	}
	return s.Peers.deliverRows(ctx, a, rows)
}

func (p *Peers) deliverRows(ctx context.Context, a appending, rows []segment.Row) (res localtier.Result, err error) {
	query := url.Values{}
	if a.producer.ID != "" {
		query.Set("producer", a.producer.ID)
		query.Set("sequence", strconv.FormatUint(a.producer.Sequence, 10))
	}
	if a.ifLast != "" {
		query.Set("if_last", a.ifLast)
	}
	lines := plainRows(rows)
	call := a.call("/v1/streams/"+strings.ReplaceAll(url.PathEscape(a.stream), ".", "%2E")+"/rows", query, lines)
	call.body = encodeRows(nil, rows, lines)
	err = p.deliver(ctx, delivery{
		chain:      func(s *server) segment.Chain { return s.streamChain(a.stream) },
		repeatable: a.key != "" || a.producer.ID != "",
		local: func(s *server) (err error) {
			res, err = s.appendRows(ctx, a, rows)
			return err
		},
		remote: func(ctx context.Context, owner string) error {
			ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.peerTimeout, unaryTime))
			defer cancel()
			got, err := callPeer[Appended](ctx, p, owner, call)
			if err == nil && got.Rows != len(rows) {
				return &peerError{owner: owner, cause: errNoPositions, sent: true}
			}
			res = localtier.Result{Epoch: got.Epoch, Shard: got.Shard, Term: got.Term, First: got.First, Last: got.Last}
			return err
		},
	})
	return res, err
}

var errNoPositions = errors.New("the response does not have the rows' positions")

// call returns the request for re-encoded rows, without its body.
func (a *appending) call(path string, query url.Values, lines bool) peerCall {
	header := a.header.Clone()
	header.Del("Content-Encoding")
	header.Del("If-Match")
	header.Del("If-None-Match")
	header.Set("Content-Type", ndjsonType)
	if lines {
		header.Set("Content-Type", "application/octet-stream")
	}
	if a.ack != localtier.AckDefault {
		query.Set("ack", string(a.ack))
	}
	return peerCall{method: http.MethodPost, target: path + "?" + query.Encode(), header: header, transport: a.transport}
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

// appendEverywhere is appendEach with one request to each other owner.
func (s *server) appendEverywhere(ctx context.Context, common appending, appends []streamAppend) []appendResult {
	const here, unknown = "here", ""
	owners, groups := map[segment.Chain]string{}, map[string][]int{}
	for i := range appends {
		c := s.streamChain(appends[i].stream)
		if _, ok := owners[c]; !ok {
			if owners[c] = here; s.Tail.owner(c) == nil {
				owners[c], _ = s.Peers.owner(ctx, c, ownerTTL) // appendOne reports the error
			}
		}
		groups[owners[c]] = append(groups[owners[c]], i)
	}
	results := make([]appendResult, len(appends))
	var running sync.WaitGroup
	for owner, group := range groups {
		running.Go(func() {
			var g errgroup.Group
			if owner != here {
				g.SetLimit(singleForwards)
			}
			if owner != here && owner != unknown && !s.Peers.silent(ctx, owner) {
				part := make([]streamAppend, len(group))
				for n, i := range group {
					part[n] = appends[i]
				}
				for n, res := range s.forwardAppends(ctx, owner, common, part) {
					results[group[n]] = res
				}
			}
			for _, i := range group {
				if res := results[i]; res.Appended == nil && (res.Error == nil || res.Error.Status == http.StatusMisdirectedRequest) {
					g.Go(func() error { results[i] = s.appendOne(ctx, common, appends[i]); return nil })
				}
			}
			_ = g.Wait() // errors are in the results
		})
	}
	running.Wait()
	return results
}

// forwardAppends makes one attempt. Appends left without a result are safe to send again.
func (s *server) forwardAppends(ctx context.Context, owner string, common appending, appends []streamAppend) []appendResult {
	lines := !slices.ContainsFunc(appends, func(a streamAppend) bool { return !plainRows(a.rows) })
	call := common.call("/v1/rows", url.Values{}, lines)
	for _, a := range appends {
		b := appendText(fmt.Appendf(call.body, `{"rows":%d,"stream":`, len(a.rows)), []byte(a.stream))
		if a.producer.ID != "" {
			b = appendText(fmt.Appendf(b, `,"sequence":%d,"producer":`, a.producer.Sequence), []byte(a.producer.ID))
		}
		if a.ifLast != "" {
			b = appendText(append(b, `,"if_last":`...), []byte(a.ifLast))
		}
		call.body = encodeRows(append(b, "}\n"...), a.rows, lines)
	}
	ctx, stop := s.Peers.whileOwner(ctx, s.streamChain(appends[0].stream), owner)
	defer stop()
	got, err := callPeer[appendResults](ctx, s.Peers, owner, call)
	var refused *OwnerError
	var failed *peerError
	switch {
	case err == nil && len(got.Results) == len(appends):
		return got.Results
	case err == nil:
		err = &peerError{owner: owner, cause: errNoPositions, sent: true}
	case unapplied(err), errors.As(err, &failed) && !failed.sent:
		return nil
	case errors.As(err, &refused) && (refused.Status == http.StatusNotFound || refused.Status == http.StatusRequestEntityTooLarge):
		return nil // the first release has no such route, and encoding can enlarge a body
	}
	results, p := make([]appendResult, len(appends)), problemOf(err)
	for i, a := range appends {
		if refused != nil || common.key == "" && a.producer.ID == "" {
			results[i].Error = &p
		}
	}
	return results
}
