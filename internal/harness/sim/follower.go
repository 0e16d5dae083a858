package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// followPoll is how often a follower's server looks at the catalog: no multiple of it is a
// heartbeat's time, for two timers that end in one moment would be the Go scheduler's to order.
const followPoll = 2300*time.Millisecond + 7

// client of a reader's server, that follows a stream with pauses: it outlives the server.
type following struct {
	stream string
	rng    *rand.Rand
	next   segment.Pos // behind the last row that it was given; zero: none yet
	token  string      // of that row
	from   string      // or where it was told to go on
	began  time.Time   // its latest request
}

// line is one of an answer: a row, or why it goes on no more.
type line struct {
	httpapi.Line
	Error *said `json:"error"`
}

// said is a problem's part that counts.
type said struct {
	Code   string      `json:"code"`
	Detail string      `json:"detail"`
	From   string      `json:"from"` // where to go on
	Status int         `json:"status"`
	Forked segment.Seq `json:"forked"`

	Current string `json:"current"` // after a failed condition
}

// row is the line's, as it was appended.
func (l *line) row() got {
	r := segment.Row{Seq: l.Seq, Time: l.Time.UnixNano(), Txn: []byte(l.Txn), Payload: l.Base64}
	if l.Payload != nil {
		r.Payload = []byte(*l.Payload)
	}
	return got{segment.Pos{Epoch: l.Epoch, Seq: l.Seq}, segment.RowSum(r)}
}

// text returns the payload, which is always UTF-8 here.
func (l *line) text() string {
	if l.Payload == nil {
		return ""
	}
	return *l.Payload
}

// server is the process's interface to readers.
func (p *process) server() (http.Handler, error) {
	r, err := p.newReader(3)
	if err != nil {
		return nil, err
	}
	b := broker.Parts{Reader: r, Catalog: p.catalog, Classes: p.classes}.New(broker.RoleReader, broker.Options{Logger: p.log(), FollowPoll: followPoll})
	b.Serve(nil, catalog.Topology{Epoch: 1, Shards: p.sim.cfg.Shards})
	return httpapi.Handler(httpapi.Deps{Broker: b, Logger: p.log()}), nil
}

// runFollower serves a client that takes a few rows, stays away for a while, and comes back
// with the token of the last. At times it reads the whole stream first.
func (p *process) runFollower() {
	h, err := p.server()
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	f := p.sim.follower(p.name)
	for p.pause(p.ctx, time.Second+time.Duration(f.rng.Int64N(int64(25*time.Second)))) {
		if f.rng.IntN(2) == 0 {
			p.readToEnd(h, f.stream, 20*time.Second)
		}
		p.followed(h, f, 1+f.rng.IntN(6), 2*time.Second+time.Duration(f.rng.Int64N(int64(15*time.Second))))
	}
}

// follower is the client of a role.
func (s *Sim) follower(name string) *following {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.followers[name]
	if f == nil {
		n, _ := strconv.ParseUint(name[1:], 10, 64) // f1, f2 …
		f = &following{rng: rand.New(rand.NewPCG(s.cfg.Seed, 1<<32+n))}
		f.stream = streamNames[f.rng.IntN(len(streamNames))]
		s.followers[name] = f
	}
	return f
}

// followed is one request: so many rows at most, for so long at most.
func (p *process) followed(h http.Handler, f *following, limit int, d time.Duration) {
	p.beginRead()
	f.began = time.Now()
	ctx, cancel := context.WithTimeout(p.ctx, d)
	defer cancel()
	q := url.Values{"follow": {"true"}, "limit": {strconv.Itoa(limit)}}
	switch {
	case f.token != "":
		q.Set("after", f.token)
	case f.from != "":
		q.Set("from", f.from)
	}
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/streams/"+url.PathEscape(f.stream)+"/rows?"+q.Encode(), http.NoBody)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if !p.alive() {
		return // what it sent last may have come, or not
	}
	lines, end, err := linesOf(w.Code, w.Body.Bytes())
	if err != nil {
		p.sim.check.violated("I7", "%s followed %q: %v", p.name, f.stream, err)
		return
	}
	p.hit("follow " + end.Code)
	p.sim.check.followed(p, f, lines, end)
}

// linesOf reads an answer; one that ends in no error is "fine".
func linesOf(status int, body []byte) (lines []line, end said, err error) {
	end.Code = "fine"
	if status != http.StatusOK {
		return nil, end, json.Unmarshal(body, &end)
	}
	for d := json.NewDecoder(bytes.NewReader(body)); ; {
		var l line
		switch err := d.Decode(&l); {
		case errors.Is(err, io.EOF):
			return lines, end, nil
		case err != nil:
			return lines, end, fmt.Errorf("a body of %d bytes: %w", len(body), err)
		case l.Error != nil:
			return lines, *l.Error, nil
		}
		lines = append(lines, l)
	}
}

// followed is I7 for one who follows: from the row that it had, every row of the history comes
// in its order, or it is told that one was given up.
func (k *checker) followed(p *process, f *following, lines []line, end said) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	rows := make([]got, len(lines))
	for i := range lines {
		rows[i] = lines[i].row()
	}
	if k.switchedDuring(p) {
		k.everStored(p, f.stream, rows)
		return // the next request repeats this one
	}
	if len(rows) == 0 && k.excused(exemptAwaitsReplay, k.tokenAwaitsReplay(f)) {
		return // its token must be valid again once its row is replayed or rebuilt
	}
	k.sim.cat.View(func(v memory.View) {
		if _, ok := k.given(v, p, f.stream, f.next, rows); !ok {
			return
		}
		if n := len(rows); n > 0 {
			f.next, f.token = rows[n-1].at.Next(), lines[n-1].Token
		}
		over := k.overtaken(v, f.stream, f.next)
		switch end.Code {
		case "fine", "catalog-unavailable", "store-unavailable", "timeout", "cancelled":
		case "trimmed", "deleted":
			if !over && !k.toldOfDelete(f, end) {
				k.violated("I7", "%s followed %q to %s, of which nothing was given up that it had yet to be given: %s", p.name, f.stream, f.next, end.Detail)
			}
			f.next, f.token, f.from = segment.Pos{}, "", "" // it begins anew at the first that is left
		case "lost":
			k.followedToLoss(v, p, f, end)
		case "forked":
			last := segment.Pos{Epoch: f.next.Epoch, Seq: f.next.Seq - 1}
			gone := k.excused(exemptDestroyed, k.destroyedAt(f.stream, last)) || k.excused(exemptMirrorLost, k.wasDropped(f.stream, last))
			if !gone || end.Forked > last.Seq {
				k.violated("I7", "%s followed %q to %s, whose last row was not destroyed: %s", p.name, f.stream, f.next, end.Detail)
			}
			f.next.Seq = end.Forked
			f.token, f.from = "", f.next.String()
		default:
			if end.Code == "corrupt" && k.failedAtRestoredPiece(end.Detail) {
				return
			}
			if k.excused(exemptDestroyed, k.termLostWithRow(f, end)) {
				f.token, f.from = "", f.next.String() // as the rebuild advises
				return
			}
			k.violated("I7", "%s followed %q to %s: %s: %s", p.name, f.stream, f.next, end.Code, end.Detail)
		}
	})
}

// tokenAwaitsReplay reports whether the catalog has lost the row or the term of a follower's token.
func (k *checker) tokenAwaitsReplay(f *following) bool {
	b, t := &k.sim.back, k.model.stream(f.stream)
	if !b.behind || f.token == "" {
		return false
	}
	lacksTerm := b.refused && k.lostTerm(f)
	lacksRow := t.find(segment.Pos{Epoch: f.next.Epoch, Seq: f.next.Seq - 1}) == len(t.at)
	return b.stale || lacksTerm || lacksRow
}

// termLostWithRow reports whether a token is refused because the run destroyed its row's
// slot, which left a rebuild with no record of that term.
func (k *checker) termLostWithRow(f *following, end said) bool {
	last := segment.Pos{Epoch: f.next.Epoch, Seq: f.next.Seq - 1}
	return k.sim.rebuilt && k.isLost(f.stream, last) && strings.Contains(end.Detail, "cannot verify term")
}

// lostTerm reports whether the catalog lacks the term of a follower's token. The slots of that
// term then prove the catalog stale, even if the witness does not.
func (k *checker) lostTerm(f *following) bool {
	tok, err := segment.ParseToken(f.token)
	if err != nil {
		return false
	}
	var shards uint32
	for chain := range k.rows {
		if chain.Epoch == tok.Epoch {
			shards++
		}
	}
	return shards > 0 && tok.Term > k.rows[segment.Chain{Epoch: tok.Epoch, Shard: segment.ShardOf(f.stream, shards)}].Term
}

// followedToLoss: a follower is told of what was lost, and, once that was accepted, where to
// go on.
func (k *checker) followedToLoss(v memory.View, p *process, f *following, end said) {
	if !k.excused(exemptLostRead, k.atLoss(v, p, f.stream, f.next)) && !k.excusedAsStale() {
		k.violated("I7", "%s followed %q to %s, where nothing was lost: %s", p.name, f.stream, f.next, end.Detail)
	}
	if end.From == "" {
		return
	}
	var first segment.Pos
	if _, err := fmt.Sscanf(end.From, "%d.%d", &first.Epoch, &first.Seq); err != nil {
		k.violated("I7", "%s followed %q, and is to go on from %q", p.name, f.stream, end.From)
		return
	}
	k.jump(v, p, f.stream, f.next, first)
	f.next, f.token, f.from = first, "", end.From
}

// given holds rows that came from a position on against the history: which they are, their
// order, and what was left out. It says behind which of the stream's rows they end.
func (k *checker) given(v memory.View, p *process, stream string, from segment.Pos, rows []got) (next int, ok bool) {
	t := k.model.stream(stream)
	next = t.find(from)
	at := from
	for _, r := range rows {
		i := t.find(r.at)
		if i == len(t.at) || t.at[i] != r.at || t.total[i+1]-t.total[i] != r.sum {
			k.violated("I7", "%s read %q from %s and got a row at %s that the history does not have", p.name, stream, from, r.at)
			return next, false
		}
		if i < next {
			k.violated("I7", "%s read %q from %s and got %s after a later row, or twice", p.name, stream, from, r.at)
			return next, false
		}
		k.returned(p.name, p.readBegan, k.erasableAt(stream, r.at))
		k.skipped(v, p, stream, next, i)
		k.passedOver(p, stream, at, next, i)
		next, at = i+1, r.at.Next()
	}
	return next, true
}

// passedOver: who stands at a position is told of what was given up behind it; it does not
// go on behind the cut as if nothing had been there.
func (k *checker) passedOver(p *process, stream string, at segment.Pos, from, to int) {
	if at == (segment.Pos{}) {
		return // the first live row, whichever that is
	}
	t := k.model.stream(stream)
	// No read resumes at 1.1. That position is the start of the stream that now has the name, so the
	// reader must be told of all its deleted rows, and of none of a forgotten stream.
	if at == (segment.Pos{Epoch: 1, Seq: 1}) {
		from = max(from, t.find(k.forgottenEnd(stream)))
	}
	for from < to && k.wasCleaned(stream, t.at[from]) {
		from++
	}
	if from < to {
		k.violated("I7", "%s stood at %s of %q and was given %s next, without a word of the row at %s", p.name, at, stream, t.at[to], t.at[from])
	}
}

// catchUp has every follower come to the end of its stream.
func (s *Sim) catchUp() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	h, err := p.server()
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(s.followers) {
		f := s.followers[name]
		for range 4 { // more than one: it was told of a trim, or of losses
			p.followed(h, f, len(s.model.stream(f.stream).at)+1, 4*followPoll)
		}
		if t := s.model.stream(f.stream); len(t.at) > 0 {
			s.check.behind(p, f, t.find(f.next), len(t.at))
		}
	}
	return nil
}

// behind: at the end nothing live is left that a follower was not given.
func (k *checker) behind(p *process, f *following, from, to int) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.sim.cat.View(func(v memory.View) { k.skipped(v, p, f.stream, from, to) })
}
