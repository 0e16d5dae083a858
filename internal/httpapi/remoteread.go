package httpapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/base/rowline"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/segment"
)

const (
	// upstreamSilence is how long an owner may send nothing, not even a heartbeat.
	upstreamSilence = 3 * feed.HeartbeatEvery
	// upstreamBufferBytes saves most system calls of a long read.
	upstreamBufferBytes = 32 << 10
	// maxLineBytes fits the largest row with every byte escaped.
	maxLineBytes = 6*segment.MaxFrameBytes + 4096
)

// Read implements broker.Remote. It waits if the caller has too many reads at the owner, because its own
// response may have begun. A follow is shared with other callers, who must not get that refusal.
func (p *Remote) Read(ctx context.Context, owner string, c broker.Caller, read broker.RemoteRead) (broker.Upstream, error) {
	for attempt := 0; ; attempt++ {
		up, err := p.readOnce(ctx, owner, c, read)
		if !broker.OverQuotaAtOwner(err) {
			return up, err
		}
		if read.Follow {
			return nil, fmt.Errorf("it refused the follow with status %d", http.StatusTooManyRequests)
		}
		if err := wakeup.Wait(ctx, wakeup.Backoff(attempt, 10*time.Millisecond, time.Second)); err != nil {
			return nil, err
		}
	}
}

func (p *Remote) readOnce(ctx context.Context, owner string, c broker.Caller, read broker.RemoteRead) (broker.Upstream, error) {
	call := callFor(c, http.MethodGet, readTarget(&read))
	call.header.Set("Accept", ndjsonType)
	call.header.Set(endMarkerHeader, "true")
	ctx, cancel := context.WithCancel(ctx)
	u := &upstream{cancel: cancel, silence: time.AfterFunc(upstreamSilence, cancel), body: http.NoBody}
	resp, err := p.send(ctx, owner, call) //nolint:bodyclose // by Close
	if err == nil {
		u.body, u.lines, u.marked = resp.Body, bufio.NewReaderSize(resp.Body, upstreamBufferBytes), resp.Header.Get(endMarkerHeader) != ""
		u.start, err = startOf(resp.Header, read.Chain.Shard)
	}
	if err == nil && resp.StatusCode != http.StatusOK {
		err = readRefusal(owner, resp)
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// readRefusal returns the owner's problem, unless that says nothing about the rows.
func readRefusal(owner string, resp *http.Response) error {
	body, err := readResponse(owner, resp)
	if err != nil {
		return err
	}
	refusal := &ownerRefusal{}
	denied := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
	if denied || json.Unmarshal(body, &refusal.problem) != nil || refusal.Code == "" {
		return fmt.Errorf("it refused the read with status %d", resp.StatusCode)
	}
	refusal.Status = resp.StatusCode
	return refusal
}

func readTarget(read *broker.RemoteRead) string {
	q, r := url.Values{}, &read.Range
	switch {
	case r.Token != nil && r.Token.Pos() == r.From:
		q.Set("from", r.Token.String())
	case r.Token != nil:
		q.Set("after", r.Token.String())
	case r.From != segment.Pos{}:
		q.Set("from", r.From.String())
	}
	if r.To != (segment.Pos{}) {
		q.Set("to", r.To.String())
	}
	if !r.Since.IsZero() {
		q.Set("since", r.Since.UTC().Format(time.RFC3339Nano))
	}
	if !r.Until.IsZero() {
		q.Set("until", r.Until.UTC().Format(time.RFC3339Nano))
	}
	if r.Limit > 0 && !read.Follow {
		q.Set("limit", strconv.Itoa(r.Limit))
	}
	if r.FromEnd {
		q.Set("tail", strconv.Itoa(r.Tail))
	}
	if read.Follow {
		q.Set("follow", "true")
	}
	if read.Wait != nil {
		q.Set("wait", read.Wait.String())
	}
	if read.Prefix != nil {
		return fmt.Sprintf("/v1/rows?prefix=%s&shard=%d&%s", url.QueryEscape(*read.Prefix), read.Chain.Shard, q.Encode())
	}
	if read.Stream != "" {
		return streamPath(read.Stream) + "/rows?" + q.Encode()
	}
	return fmt.Sprintf("/v1/shards/%d/rows?epoch=%d&%s", read.Chain.Shard, read.Chain.Epoch, q.Encode())
}

// startOf reads what outlet.Start wrote.
func startOf(h http.Header, shard segment.Shard) (start broker.Start, _ error) {
	epoch, epochErr := strconv.ParseUint(h.Get(epochHeader), 10, 32)
	term, termErr := strconv.ParseUint(h.Get(termHeader), 10, 64)
	if epochErr == nil && termErr == nil {
		start.Chain, start.Term = segment.Chain{Epoch: segment.Epoch(epoch), Shard: shard}, segment.Term(term)
	}
	if h.Get(resumeHeader) == "" {
		return start, nil
	}
	q, err := url.ParseQuery(h.Get(resumeHeader))
	if err != nil {
		return start, err
	}
	at, err := broker.ParseRange(q.Get("from"), q.Get("after"), "", start.Chain.Epoch)
	start.Resume = &broker.Range{From: at.From, Start: at.Token}
	return start, err
}

// upstream decodes an owner's NDJSON response.
type upstream struct {
	start   broker.Start
	body    io.Closer
	lines   *bufio.Reader
	plain   rowline.Parser
	marked  bool // the response has an end marker
	cancel  context.CancelFunc
	silence *time.Timer
}

func (u *upstream) Start() broker.Start { return u.start }

func (u *upstream) Close() {
	u.silence.Stop()
	u.cancel()
	_ = u.body.Close() // it was only read
}

func (u *upstream) Buffered() bool {
	buffered, _ := u.lines.Peek(u.lines.Buffered()) // cannot fail
	return len(bytes.TrimSpace(buffered)) > 0
}

func (u *upstream) Next() (broker.Row, error) {
	line, err := u.nextLine()
	if errors.Is(err, io.EOF) && (u.marked || len(line) > 0) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return broker.Row{}, err
	}
	p, isPlain := u.plain.Parse(line[:len(line)-1])
	if !isPlain {
		return decodeLine(line)
	}
	var row broker.Row
	row.Stream, row.Epoch, row.Row = p.Stream, segment.Epoch(p.Epoch), segment.Row{Seq: segment.Seq(p.Seq), Time: p.Time, Payload: p.Payload}
	row.Term = termOf(p.Token)
	return row, nil
}

// termOf returns 0 for a row without a token.
func termOf(token string) segment.Term {
	if token == "" {
		return 0
	}
	tok, err := segment.ParseToken(token)
	if err != nil {
		return 0
	}
	return tok.Term
}

// nextLine skips heartbeats. The line is valid until the next call.
func (u *upstream) nextLine() (line []byte, _ error) {
	buffered, _ := u.lines.Peek(u.lines.Buffered()) // cannot fail
	if hasRow := bytes.IndexByte(buffered, '\n') > 0; hasRow {
		return u.lines.ReadSlice('\n')
	}
	defer u.silence.Stop() // the caller may be slow
	for {
		u.silence.Reset(upstreamSilence)
		part, err := u.lines.ReadSlice('\n')
		switch line = append(line, part...); {
		case err == nil && len(line) == 1:
			line = line[:0]
		case !errors.Is(err, bufio.ErrBufferFull) || len(line) > maxLineBytes:
			return line, err
		}
	}
}

// decodeLine returns io.EOF for the end marker.
func decodeLine(text []byte) (row broker.Row, _ error) {
	var l struct {
		Line
		Error *problem `json:"error"`
		End   bool     `json:"end"`
		Open  bool     `json:"open_transaction"`
	}
	switch err := json.Unmarshal(text, &l); {
	case err != nil:
		return row, fmt.Errorf("decode the owner's row: %w", err)
	case l.End && l.Open:
		return row, errors.Join(io.EOF, broker.ErrOpenTransaction)
	case l.End:
		return row, io.EOF
	case l.Error != nil:
		return row, &ownerRefusal{problem: *l.Error}
	case l.Epoch == 0 || l.Seq == 0:
		return row, errNoPositions
	}
	row.Stream, row.Epoch, row.Row = l.Stream, l.Epoch, segment.Row{Seq: l.Seq, Time: l.Time.UnixNano(), Txn: l.TxnB64, Payload: l.Base64}
	if l.Txn != "" {
		row.Txn = []byte(l.Txn)
	}
	if l.Payload != nil {
		row.Payload = []byte(*l.Payload)
	}
	row.Term = termOf(l.Token)
	if l.Offset != nil {
		return row, l.Apply(&row.Row)
	}
	return row, nil
}

// ExplicitTxn is a client.Config.PartitionTxn with which LineOf restores a row's attributes.
func ExplicitTxn(line []byte) ([]byte, error) {
	row, err := decodeLine(line)
	return row.Txn, err
}

// Unpublished implements broker.Remote.
func (p *Remote) Unpublished(ctx context.Context, owner string, c broker.Caller, q broker.StreamQuery) (got broker.Unpublished, _ error) {
	query := url.Values{"prefix": {q.Prefix}, "after": {q.After}, "limit": {strconv.Itoa(min(cmp.Or(q.Limit, MaxList), MaxList))}}
	resp, err := p.send(ctx, owner, callFor(c, http.MethodGet, "/v1/streams?"+query.Encode()))
	if err != nil {
		return got, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	if resp.StatusCode != http.StatusOK || resp.Header.Get(servedByHeader) != byOwner {
		return got, fmt.Errorf("%s does not list unpublished streams (status %d)", owner, resp.StatusCode)
	}
	skipped, err := parseFlushScope(resp.Header.Get(skippedHeader))
	got = broker.Unpublished{Last: map[string]segment.Pos{}, Skipped: slices.Sorted(maps.Keys(skipped.Shards))}
	for d := json.NewDecoder(io.LimitReader(resp.Body, MaxBodyBytes)); err == nil; {
		var st StreamOut
		if err = d.Decode(&st); err == nil {
			got.Last[st.Stream] = segment.Pos(st.Unpublished)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return got, err
}
