//go:build unix

package cluster

import (
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// history says which rows a shard's history has: by term, the last seq that the term or one
// before it wrote. Everything is absorbed by now. A nil history has every row.
type history map[segment.Term]pos

// has says whether a row that was acknowledged under a term is in the history.
func (h history) has(e *entry) bool { return h == nil || e.seq <= h[e.term] }

func historyOf(terms []catalog.TermRow) history {
	h, last := history{}, pos(0)
	for i := range terms {
		last = max(last, pos(terms[i].LastSeq))
		h[terms[i].Term] = last
	}
	return h
}

// judgeRows reads every stream from the bucket and compares it with the ledger, and with what
// readers and followers return.
func (r *run) judgeRows() {
	for _, name := range r.ledger.names() {
		s, liveFrom := r.ledger.streams[name], posOf(r.stream(name).LiveFrom)
		if liveFrom > max(s.asked, 1) {
			r.complain("loss: %s begins at %v, nobody asked for more than %v", name, liveFrom, s.asked)
		}
		j := judgement{run: r, s: s, liveFrom: liveFrom, begins: max(liveFrom, s.given)}
		if !r.sharedOnly {
			chain := r.chain(s.shard)
			terms, err := r.catalog.Terms(r.ctx, chain.Chain)
			r.must(err)
			j.history, j.begins = historyOf(terms), max(j.begins, pos(chain.WatermarkSeq+1))
			r.judgeLosses(s.shard, j.history)
		}
		rows := r.readAll("cat " + name)
		for _, row := range rows {
			if row.stream != name {
				r.complain("damage: a read of %s returned a row of %s", name, row.stream)
			}
			j.row(row.seq, row.payload)
		}
		j.end()
		r.add("rows compared at the end", len(rows))
		if up := running(r.readers); len(up) > 0 {
			served, err := r.readHTTP(up[0].url(), name, "")
			r.must(err)
			r.same("a reader of "+name, served, rows)
		}
		for _, f := range r.followers {
			if f.stream == name {
				r.same("a follower of "+name, f.rows(), rows)
			}
		}
	}
}

// readAll runs a cat or scan command that must succeed.
func (r *run) readAll(command string) []row {
	p := r.cli("%s --ndjson", command)
	if p.Code() != exitOK {
		r.complain("loss: %s: %v", command, p.failure())
	}
	rows, err := decode(p.out.String())
	r.must(err)
	return rows
}

// same requires that a client saw exactly the rows in the bucket.
func (r *report) same(who string, got, want []row) {
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	if i < max(len(got), len(want)) {
		r.complain("%s saw %d rows and the bucket has %d; after %d it saw %.60v, want %.60v", who, len(got), len(want), i, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
	}
}

// judgeLosses: a taker begins no lower than what was absorbed before it.
func (r *run) judgeLosses(s segment.Shard, h history) {
	for _, x := range r.ledger.losses[s] {
		if h[x.term]+1 < x.next {
			r.complain("I8: shard %d had absorbed seqs below %d before term %d was ended, its history ends that term at %v", s, x.next, x.term, h[x.term])
		}
	}
}

// judgement is of one stream, row by row in the order in which they were read.
type judgement struct {
	*run
	s        *streamLog
	history  history
	liveFrom pos // in the catalog
	begins   pos // of the rows that a read must return
	last     pos
	at       map[pos]uint64
	places   map[uint64]int // how often a row was there

	lastNumber uint64
}

func (j *judgement) row(seq pos, text string) {
	if j.at == nil {
		j.at, j.places = map[pos]uint64{}, map[uint64]int{}
	}
	if seq <= j.last {
		j.complain("disorder: %s holds seq %v after %v", j.s.name, seq, j.last)
	}
	j.last = max(j.last, seq)
	if seq < j.begins {
		j.complain("leak: %s shows seq %v, below its live_from %v", j.s.name, seq, j.begins)
	}
	n, ok := j.ledger.saw("the judge", j.s.name, seq, text)
	if !ok {
		return
	}
	from, again := j.ledger.salvaged[j.s.shard]
	if j.places[n]++; j.places[n] > 1 && (!again || seq < from) && !j.mayTwice(n) {
		j.complain("twice: row %d of %s stands at seq %v, too", n, j.s.name, seq)
	}
	if (!again || seq < from) && !j.mayTwice(n) {
		if n < j.lastNumber {
			j.complain("disorder: %s has row %d after row %d", j.s.name, n, j.lastNumber)
		}
		j.lastNumber = n
	}
	j.at[seq] = n
}

// mayTwice: an attempt that went unanswered before its shard was taken; and the README's
// limit, a producer that the taker had forgotten.
func (j *judgement) mayTwice(n uint64) bool {
	e := j.s.entryOf(n)
	return e == nil && len(j.ledger.losses[j.s.shard]) > 0 || e != nil && e.straddled
}

// end looks for every acknowledged row.
func (j *judgement) end() {
	j.ledger.mu.Lock()
	missing := j.missing()
	j.ledger.mu.Unlock()
	if n := len(missing); n > 0 {
		j.complain("loss: %s lacks %d acknowledged rows from live_from %v on: %s", j.s.name, n, j.begins, strings.Join(missing[:min(n, 5)], "; "))
	}
}

// missing are the rows that nothing excuses. Under mu.
func (j *judgement) missing() (out []string) {
	_, again := j.ledger.salvaged[j.s.shard]
	cut := map[segment.Term]bool{} // a takeover loses only the end of a term
	for i := range j.s.acked {
		e := &j.s.acked[i]
		n, there := j.at[e.seq]
		switch {
		case there && n == e.n:
			if cut[e.term] && !again && !e.straddled {
				out = append(out, "a hole before "+e.String())
			}
		case j.history.has(e) && e.seq < j.begins: // given up
		case !j.history.has(e) && j.ledger.excusable(j.s.shard, e):
			cut[e.term] = true
			if again || j.strict {
				j.add("local rows lost in a takeover", 1)
			}
			// Salvage must skip a row whose stream was since deleted, or trimmed past the takeover.
			deleted := i < j.s.removed || j.liveFrom > j.history[e.term]+1
			switch {
			case !again:
			case j.places[e.n] > 0 && deleted && !e.straddled:
				out = append(out, "salvaged although it was deleted: "+e.String())
			case j.places[e.n] > 0:
				j.add("local rows salvaged", 1)
			case deleted || i < j.s.mayBeRemoved:
				j.add("deleted local rows not salvaged", 1)
			case !j.ledger.deleted[j.ledger.excuse(j.s.shard, e).disk]:
				out = append(out, "not salvaged: "+e.String())
			}
		default:
			out = append(out, e.String())
		}
	}
	return out
}
