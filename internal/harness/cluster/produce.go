//go:build unix

package cluster

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

// rowsSent are the rows that producers append.
func rowsSent() Sizes {
	return Sizes{Fat: "fat/", Least: 8 << 10, Spread: 24 << 10}
}

// producer appends numbered rows to one stream and retries each batch until it is acknowledged.
type producer struct {
	*run
	log     *streamLog
	server  string         // where the next attempt goes
	caller  *client.Client // replaces plain HTTP in a strict run
	lives   int            // how often it changed its ID
	next    uint64         // number of the next row
	batches []entry        // the first row of each batch under the current ID
	acked   atomic.Int64   // batches
}

// produce starts a producer for each stream.
func (r *run) produce() {
	caller := r.client(r.writers...)
	for _, name := range r.ledger.names() {
		p := &producer{run: r, log: r.ledger.streams[name], server: r.urls(r.writers...)[0], caller: caller}
		r.producers = append(r.producers, p)
		r.every(r.pace, func(rng *rand.Rand) { p.append(1+rng.IntN(12), r.sharedOnly || rng.IntN(5) == 0) })
	}
}

// awaitAppends returns once every stream has acknowledged a batch begun after this call.
func (r *run) awaitAppends() {
	if r.topic != nil {
		r.topic.awaitAcks()
	}
	if r.bank != nil {
		r.bank.awaitTransfers()
	}
	if r.transactors != nil {
		r.transactors.awaitCommits(1)
	}
	before := make([]int64, len(r.producers))
	for i, p := range r.producers {
		before[i] = p.acked.Load()
	}
	for i, p := range r.producers {
		r.resumes("appends to "+p.log.name, func() (bool, error) { return p.acked.Load() > before[i]+1, nil })
	}
}

func (p *producer) append(n int, shared bool) {
	rc, ack := receipt{stream: p.log.name, n: p.next, rows: n, shared: shared}, client.AckLocal
	if shared && p.mirrored {
		ack = client.AckMirrored
	} else if shared {
		ack = client.AckShared
	}
	rows := make([]segment.Row, n)
	for i := range rows {
		rows[i].Payload = rowsSent().Row(rc.stream, p.next)
		p.next++
	}
	p.ledger.sending(rc.stream, p.next)
	var got client.Appended
	begun := time.Now()
	p.must(child.Poll(p.ctx, 3*patience, "append to "+rc.stream, func() (_ bool, err error) {
		if rc.begun = time.Now(); p.strict {
			got, err = p.caller.Append(p.ctx, rc.stream, rows, client.AppendOptions{Ack: ack})
			p.must(err)
		} else if got, err = p.post(rows, ack); err != nil {
			rc.ambiguous = rc.ambiguous || !wroteNothing(err)
			p.sleep(100 * time.Millisecond)
		}
		return err == nil, err
	}))
	if got.Rows != n || int(got.Last-got.First)+1 != n || got.Stream != rc.stream || got.Epoch == 1 && got.Shard != p.log.shard {
		p.complain("an append of %d rows to %s returned %+v", n, rc.stream, got)
	}
	rc.first, rc.shard, rc.term = posOf(segment.Pos{Epoch: got.Epoch, Seq: got.First}), got.Shard, got.Term
	p.ledger.ack(rc)
	p.batches = append(p.batches, entry{n: rc.n, seq: rc.first, term: rc.term, shared: shared})
	p.add("rows acknowledged as "+string(ack), n)
	p.add("rows acknowledged", n)
	p.appended(time.Since(begun))
	p.acked.Add(1)
}

// post makes one attempt, and after a failure moves on to the next server.
func (p *producer) post(rows []segment.Row, ack client.Ack) (got client.Appended, err error) {
	var body []byte
	for _, row := range rows {
		body = append(append(body, row.Payload...), '\n')
	}
	q := url.Values{"ack": {string(ack)}, "producer": {fmt.Sprint(p.lives, ":", p.log.name)}, "sequence": {fmt.Sprint(len(p.batches) + 1)}}
	catalogLost, era := p.catalogLost(), p.ledger.era(p.log.shard)
	text, err := p.fetch(callTimeout, http.MethodPost, p.server+streamPath(p.log.name)+"?"+q.Encode(), body)
	if err == nil {
		p.must(json.Unmarshal(text, &got))
		return got, nil
	}
	if pr := problemOf(err); pr != nil && pr.Expect != nil {
		if era >= 0 && era == p.ledger.era(p.log.shard) { // otherwise a former owner may have answered
			p.restart(int(*pr.Expect))
		}
	} else if !transient(err) && !catalogLost() {
		p.complain("append to %s: %v", p.log.name, err)
	}
	urls := p.urls(p.writers...)
	p.server = urls[(slices.Index(urls, p.server)+1)%len(urls)]
	return got, err
}

// restart handles a shard that expects an earlier sequence: every batch from there on must be
// excusable. The producer takes a new ID, because old attempts may still be in flight.
func (p *producer) restart(expect int) {
	p.ledger.mu.Lock()
	defer p.ledger.mu.Unlock()
	if expect > len(p.batches) {
		p.complain("%s rejects sequence %d and expects %d", p.log.name, len(p.batches)+1, expect)
	}
	for i, e := range p.batches {
		if i+1 >= expect && !p.ledger.excusable(p.log.shard, &e) {
			p.complain("loss: %s expects sequence %d, but %d was acknowledged: %s", p.log.name, expect, i+1, e)
		}
	}
	p.lives, p.batches = p.lives+1, nil
}
