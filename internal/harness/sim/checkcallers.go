package sim

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Clients of brokers receive local rows, which a takeover may drop. Most
// checks therefore wait until the history is final: every disk is reopened, and nothing is salvaged.
const (
	ruleResponse Rule = "response" // it is well-formed, and an error has a cause
	ruleFollow   Rule = "follow"   // every row arrives once and in order, or a fork or trim is reported
	ruleCursor   Rule = "cursor"   // no live row is skipped without an error
	ruleRead     Rule = "read"     // a read has every row acknowledged before it began, or fails
	ruleVisible  Rule = "visible"  // a row is read only once it is published, stored or mirrored, or a local one needs it
)

const codeNoResponse = "no response"

// checkCallers runs the checks that waited for the final history.
func (s *Sim) checkCallers() error {
	s.applying.Lock()
	defer s.applying.Unlock()
	for _, check := range s.check.pending {
		check()
	}
	return nil
}

// atEnd defers a check. live is the position before which the stream's rows are deleted now.
func (k *checker) atEnd(stream string, check func(t *timeline, live segment.Pos)) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	t, live := k.model.stream(stream), segment.Pos{}
	k.sim.cat.View(func(v memory.View) {
		for i := 0; i < len(t.at) && !k.isLive(v, stream, t.chain[i], t.at[i]); i++ {
			live = t.at[i].Next()
		}
	})
	k.pending = append(k.pending, func() { check(t, live) })
}

func (t *timeline) row(i int) got { return got{t.at[i], t.total[i+1] - t.total[i]} }

func (t *timeline) has(r got) bool {
	i := t.find(r.at)
	return i < len(t.at) && t.row(i) == r
}

// unexpected reports an error, unless a lost object explains it.
func (k *checker) unexpected(request string, end said) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if lost := end.Code == "lost" && k.excusedByLostObject(); !lost {
		k.violated(ruleResponse, "%s: %s: %s", request, end.Code, end.Detail)
	}
}

// appended passes an acknowledgement to the rules for all appends, with the disk that has its rows.
func (k *checker) appended(p *process, recs []*record, a *httpapi.Appended, ack localtier.Ack) {
	res := localtier.Result{Epoch: a.Epoch, Shard: a.Shard, Term: a.Term, First: a.First, Last: a.Last}
	k.sim.mu.Lock()
	owner, ok := k.sim.placed[placement{recs[0].payload, res.Token(res.First)}]
	k.sim.mu.Unlock()
	if !ok {
		k.violated("I1", "%s: %q was acknowledged at %s, where no owner stored it", p.name, short(recs[0].payload), a.FirstToken)
		return
	}
	for _, r := range recs {
		r.machine, r.life = owner.p.machine, owner.life
	}
	k.acknowledged(owner.p, recs, res, ack)
}

// watchUnpublished returns a function that yields the records which were not published at this call,
// including later ones. That function needs the sim's applying lock.
func (k *checker) watchUnpublished() func() []*record {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	known := len(k.model.records)
	pending := slices.DeleteFunc(slices.Clone(k.model.records), func(r *record) bool { return r.inHistory })
	return func() []*record { return slices.Concat(pending, k.model.records[known:]) }
}

// received checks that each row of a response is published, stored or mirrored, unless its shard had an
// unpublished local row during the request.
func (k *checker) received(c *httpClient, lines []line, began time.Time, unpublished func() []*record) {
	epochs := k.sim.epochs()
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	pending := unpublished()
	for i := range lines {
		rec, top := k.model.byPayload[lines[i].text()], catalog.EpochIn(epochs, lines[i].Epoch)
		if rec == nil || top == nil {
			continue // it is no row, or consecutive reports it
		}
		k.returned(c.p.name, began, rec)
		row, shard := lines[i].row(), segment.ShardOf(rec.stream, top.Shards)
		if k.model.stream(rec.stream).has(row) {
			continue
		}
		c.revealed[row] = slices.ContainsFunc(pending, func(r *record) bool { return r.askedLocal && segment.ShardOf(r.stream, top.Shards) == shard })
		if c.revealed[row] || rec.mirrored || rec.was {
			continue
		}
		if k.reveal(rec); !k.model.stream(rec.stream).has(row) {
			k.violated(ruleVisible, "%s received %s of %q before it was published, stored or mirrored", c.p.name, row.at, rec.stream)
		}
	}
}

// consecutive checks rows that a client received with no error between them.
func (k *checker) consecutive(rule Rule, c *httpClient, lines []line, fromStart bool) {
	who, stream := c.p.name, c.stream
	k.atEnd(stream, func(t *timeline, live segment.Pos) {
		for i := range lines {
			row, next := lines[i].row(), live
			if i > 0 {
				next = lines[i-1].row().at.Next()
			}
			switch rec := k.model.byPayload[lines[i].text()]; {
			case rec == nil || rec.stream != stream:
				k.violated(rule, "%s received %q, which nobody appended to %q", who, short(lines[i].text()), stream)
			case i > 0 && row.at.Less(next):
				k.violated(rule, "%s received %s of %q twice or out of order", who, row.at, stream)
			case !t.has(row):
				takenOver := lines[i].Token == "" || k.superseded(stream, lines[i].Token)
				if !k.excused(exemptDroppedRead, takenOver && c.revealed[row]) {
					k.violated(rule, "%s received %s of %q, which the history lacks although no takeover dropped a local row", who, lines[i].Token, stream)
				}
			case i > 0 && !t.has(lines[i-1].row()):
				k.violated(rule, "%s received %s of %q and was not told that a takeover dropped its previous row, %s", who, row.at, stream, lines[i-1].row().at)
			case (i > 0 || fromStart) && k.skipErasable(stream, t.find(next)) < t.find(row.at):
				k.violated(rule, "%s received %s of %q and never %s", who, row.at, stream, t.at[k.skipErasable(stream, t.find(next))])
			}
		}
	})
}

// superseded reports whether a token's term is not its chain's last.
func (k *checker) superseded(stream, token string) bool {
	tok, err := segment.ParseToken(token)
	for _, t := range k.sim.epochs() {
		if t.Epoch == tok.Epoch && err == nil {
			return tok.Term < k.rows[segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(stream, t.Shards)}].Term
		}
	}
	return false
}

// forked checks the rows that a follower was told are lost.
func (k *checker) forked(c *httpClient, lost []line, end said) {
	k.atEnd(c.stream, func(t *timeline, _ segment.Pos) {
		if len(lost) == 0 || t.has(lost[0].row()) {
			k.violated(ruleFollow, "%s was told of a fork at seq %d, which dropped none of its rows or kept some: %s", c.p.name, end.Forked, end.Detail)
		}
	})
}

// overtook checks that a trim which ended a follow had reached the follower's position.
func (k *checker) overtook(c *httpClient, end said) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	var next segment.Pos
	if n := len(c.followed); n > 0 {
		next = c.followed[n-1].row().at
		if end.Code != "deleted" { // a delete also ends a follower that has every row
			next = next.Next()
		}
	}
	k.sim.cat.View(func(v memory.View) {
		if !k.overtaken(v, c.stream, next) {
			k.violated(ruleFollow, "%s is at %s, which no trim has reached: %s", c.p.name, next, end.Detail)
		}
	})
}

// publishedEnd returns how many rows of a stream are published.
func (k *checker) publishedEnd(stream string) int {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	return len(k.model.stream(stream).at)
}

// cursorPulled checks that a consumer has acknowledged every live row before the first of a pull. If the
// pull was empty, that applies to the rows that were published or acknowledged when it began.
func (k *checker) cursorPulled(c *httpClient, first *line, published int, acknowledged []*record) {
	turn := c.turn
	k.atEnd(c.stream, func(t *timeline, live segment.Pos) {
		if first != nil {
			if !t.has(first.row()) { // consecutive decides whether it may have been dropped
				return
			}
			published = t.find(first.row().at)
		}
		for _, r := range acknowledged {
			if r.keptItsPosition() {
				published = max(published, t.find(segment.Pos{Epoch: r.chain.Epoch, Seq: r.seq}.Next()))
			}
		}
		for i := k.skipErasable(c.stream, t.find(live)); i < published; i = k.skipErasable(c.stream, i+1) {
			if when, ok := c.processed[t.row(i)]; !ok || when >= turn {
				k.violated(ruleCursor, "the cursor of %s skipped %s of %q in pull %d", c.p.name, t.at[i], c.stream, turn)
				return
			}
		}
	})
}

// acknowledgedIn returns a stream's acknowledged rows.
func (k *checker) acknowledgedIn(stream string) []*record {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	return slices.DeleteFunc(slices.Clone(k.model.records), func(r *record) bool { return r.stream != stream || r.acked == "" })
}

// keptItsPosition reports whether the history has a row where its acknowledgement placed it.
func (r *record) keptItsPosition() bool { return r.inHistory && r.in == r.chain && r.at == r.seq }

// readEverything checks a read that succeeded. It may lack only deleted rows, and those that a takeover
// dropped, unless they are of the term that served it. owner is zero if it reported none.
func (k *checker) readEverything(c *httpClient, owner segment.Token, acknowledged []*record, lines []line) {
	read := map[segment.Pos]string{}
	for i := range lines {
		read[lines[i].row().at] = lines[i].text()
	}
	k.atEnd(c.stream, func(_ *timeline, live segment.Pos) {
		for _, r := range acknowledged {
			at := segment.Pos{Epoch: r.chain.Epoch, Seq: r.seq}
			kept := r.keptItsPosition() || at.Epoch == owner.Epoch && r.term == owner.Term
			if kept && !r.mayBeErased && !at.Less(live) && read[at] != r.payload {
				k.violated(ruleRead, "%s read %q in epoch %d term %d without %s, acknowledged earlier in term %d", c.p.name, r.stream, owner.Epoch, owner.Term, at, r.term)
				return
			}
		}
	})
}
