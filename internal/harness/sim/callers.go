package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// callers are the clients of a run with brokers, by process name.
var callers = map[string]func(*httpClient){
	"c1": (*httpClient).append, "c2": (*httpClient).append, "c3": (*httpClient).follow, "c4": (*httpClient).follow,
	"c5": (*httpClient).consume, "c6": (*httpClient).read,
}

// httpClient sends each request to a writer drawn from the seed, as a load balancer would.
type httpClient struct {
	p      *process
	rng    *rand.Rand
	stream string
	turn   int

	revealed  map[got]bool // rows that it got early, which a local row explains
	producer  localtier.Producer
	followed  []line      // what a follower has, less what it was told is lost
	processed map[got]int // the turn in which a consumer first acknowledged a row
}

func (p *process) runCaller() {
	c := &httpClient{p: p, rng: p.rand("caller", 0), stream: streamNames[0], processed: map[got]int{}, revealed: map[got]bool{}}
	for ; c.pause(3 * time.Second); c.turn++ {
		p.sim.cfg.callers()[p.name](c)
	}
}

func (c *httpClient) pause(limit time.Duration) bool {
	return c.p.pause(c.p.ctx, time.Duration(1+c.rng.Int64N(int64(limit))))
}

// reply is a response, as far as it arrived.
type reply struct {
	header http.Header
	body   []byte
	lines  []line
	end    said // "fine" only if the response is complete
}

// do sends a request for a path below the client's stream.
func (c *httpClient) do(method, path, body string, header http.Header) reply {
	return c.send(method, strings.TrimSuffix("streams/"+url.PathEscape(c.stream)+"/"+path, "/"), body, header)
}

// send sends a request for a path below /v1.
func (c *httpClient) send(method, path, body string, header http.Header) (r reply) {
	ctx, cancel := context.WithTimeout(c.p.ctx, c.p.sim.cfg.slow.patience+2*time.Second+time.Duration(c.rng.Int64N(int64(12*time.Second))))
	defer cancel()
	r.end.Code = codeNoResponse
	target := fmt.Sprintf("w%d/v1/%s", 1+c.rng.IntN(c.p.sim.cfg.Writers), path)
	req, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	if err != nil {
		c.p.sim.check.violated(ruleStart, "%s: %v", c.p.name, err)
		return r
	}
	req.Header = header
	unpublished, began := c.p.sim.check.watchUnpublished(), time.Now()
	checkDeleted := c.p.sim.check.beginRequest(c.p.name)
	resp, err := transport{c.p}.RoundTrip(req)
	if err != nil {
		return r
	}
	defer func() { _ = resp.Body.Close() }() // it cannot fail
	r.header = resp.Header
	r.body, err = io.ReadAll(resp.Body)
	interrupted := err != nil
	if interrupted {
		if r.body = r.body[:bytes.LastIndexByte(r.body, '\n')+1]; len(r.body) == 0 {
			return r
		}
	}
	if r.lines, r.end, err = linesOf(resp.StatusCode, r.body); err != nil {
		c.p.sim.check.violated(ruleResponse, "%s: %s %s: %v", c.p.name, method, target, err)
	}
	c.p.sim.check.received(c, r.lines, began, unpublished)
	checkDeleted(r.lines)
	if interrupted && r.end.Code == "fine" {
		r.end.Code = codeNoResponse
	}
	if r.end.Code == "fine" {
		c.p.progressed("HTTP " + method)
	}
	return r
}

// outcome counts a response. Besides outages, only the given error codes are correct.
func (c *httpClient) outcome(what string, r *reply, codes ...string) string {
	if r.header.Get("Strandline-Forward") == "true" {
		what = "forwarded " + what
	}
	c.p.hit("broker " + what + " " + r.end.Code)
	outage := r.end.Status == http.StatusServiceUnavailable || r.end.Status == http.StatusInsufficientStorage || r.end.Code == codeNoResponse
	if !outage && r.end.Code != "fine" && !slices.Contains(codes, r.end.Code) && c.p.alive() {
		c.p.sim.check.unexpected(c.p.name+": "+what, r.end)
	}
	return r.end.Code
}

// append sends rows once, or retries them with a key or as a producer.
func (c *httpClient) append() {
	s := c.p.sim
	if s.slowRunIsEnding() {
		return
	}
	c.stream = streamNames[c.rng.IntN(3)/2]
	ack := s.drawAck(c.rng)
	path, header, tries := "rows?ack="+string(ack), http.Header{"Content-Type": {"text/plain"}}, 5
	id := fmt.Sprintf("%s-%d", c.p.name, c.turn)
	switch kind := c.rng.IntN(3); {
	case kind == 0:
		tries = 1
	case kind == 1 || c.stream != streamNames[0]:
		header.Set("Idempotency-Key", id)
	default:
		if c.producer.ID == "" {
			c.producer = localtier.Producer{ID: id}
		}
		c.producer.Sequence++
		path += fmt.Sprintf("&producer=%s&sequence=%d", c.producer.ID, c.producer.Sequence)
	}
	recs, body := s.model.attemptAs(c.p, ack, c.stream, 1+c.rng.IntN(3), 20), ""
	for _, r := range recs {
		body += r.payload + "\n"
	}
	for ; tries > 0 && c.pause(time.Second); tries-- {
		r := c.do(http.MethodPost, path, body, header)
		code := c.outcome("append", &r, "sequence") // a takeover can lose a producer's earlier local rows
		if code == "sequence" {
			break
		}
		if res := new(httpapi.Appended); code == "fine" && json.Unmarshal(r.body, res) == nil {
			s.check.appended(c.p, recs, res, ack)
			return
		}
	}
	c.producer.ID = ""
}

// follow takes a few rows after the last one that it has.
func (c *httpClient) follow() {
	k, path := c.p.sim.check, fmt.Sprintf("rows?follow=true&limit=%d", 1+c.rng.IntN(20))
	last := slices.Clone(c.followed[max(len(c.followed)-1, 0):])
	if len(last) > 0 {
		path += "&after=" + last[0].Token
	}
	r := c.do(http.MethodGet, path, "", http.Header{})
	k.consecutive(ruleFollow, c, slices.Concat(last, r.lines), len(last) == 0)
	c.followed = append(c.followed, r.lines...)
	switch c.outcome("follow", &r, "forked", "trimmed", "deleted") {
	case "forked":
		keep := len(c.followed)
		for keep > 0 && c.followed[keep-1].Epoch == c.followed[len(c.followed)-1].Epoch && c.followed[keep-1].Seq >= r.end.Forked {
			keep--
		}
		k.forked(c, slices.Clone(c.followed[keep:]), r.end)
		c.followed = c.followed[:keep]
	case "trimmed", "deleted":
		k.overtook(c, r.end)
		c.followed = nil
	}
}

// consume pulls rows from a cursor and acknowledges some or all of them.
func (c *httpClient) consume() {
	k, cursor := c.p.sim.check, "cursors/"+c.p.name
	published, before := k.publishedEnd(c.stream), k.acknowledgedIn(c.stream)
	r := c.do(http.MethodPost, fmt.Sprintf("%s/pull?limit=%d", cursor, 1+c.rng.IntN(30)), "", http.Header{})
	k.consecutive(ruleCursor, c, r.lines, false)
	switch code := c.outcome("pull", &r, "no-such-stream", "unpublished-rows", "forked", "trimmed", "deleted"); {
	case len(r.lines) > 0:
		k.cursorPulled(c, &r.lines[0], published, nil)
	case code == "fine":
		k.cursorPulled(c, nil, published, before)
	case code == "trimmed" || code == "deleted":
		r := c.do(http.MethodPut, cursor+"?to=start", "", http.Header{})
		c.outcome("reset", &r)
	}
	if len(r.lines) == 0 || !c.pause(time.Second) {
		return
	}
	done := r.lines[:max(len(r.lines)-c.rng.IntN(2), 1)]
	for i := range done {
		if _, again := c.processed[done[i].row()]; !again {
			c.processed[done[i].row()] = c.turn
		}
	}
	last := &done[len(done)-1]
	token := last.Token
	if token == "" {
		token = last.row().at.String()
	}
	r = c.do(http.MethodPost, cursor+"/ack", fmt.Sprintf(`{"token":%q}`, token), http.Header{"Content-Type": {"application/json"}})
	c.outcome("ack", &r, "forked", "beyond-tip") // without an owner, only published rows can be acknowledged
}

// read reads a whole stream, with or without forwarding.
func (c *httpClient) read() {
	k := c.p.sim.check
	c.stream = streamNames[c.rng.IntN(2)]
	before := k.acknowledgedIn(c.stream)
	r := c.do(http.MethodGet, "rows", "", http.Header{"Strandline-Forward": {strconv.FormatBool(c.rng.IntN(3) > 0)}})
	k.consecutive(ruleRead, c, r.lines, true)
	code := c.outcome("read", &r, "no-such-stream", "not-owner", "unpublished-rows", "trimmed", "deleted")
	if code == "fine" || code == "no-such-stream" {
		owner, err := segment.ParseToken("e" + r.header.Get("Strandline-Epoch") + ".t" + r.header.Get("Strandline-Term") + ".1")
		if err == nil {
			c.p.hit("broker read at the owner")
		} else {
			c.p.hit("broker read without the owner")
		}
		k.readEverything(c, owner, before, r.lines)
	}
	c.pause(3 * time.Second)
}
