package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// runReader reads streams and shards, and holds every read to I7.
func (p *process) runReader() {
	rng := p.rand("reader", 0)
	r, err := p.newReader(3)
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	for p.pause(p.ctx, time.Second+time.Duration(rng.Int64N(int64(8*time.Second)))) {
		ctx, cancel := context.WithTimeout(p.ctx, 3*time.Minute)
		if rng.IntN(3) == 0 {
			p.scan(ctx, r, rng)
		} else {
			p.read(ctx, r, rng)
		}
		cancel()
	}
}

func (p *process) newReader(refs int) (*coldload.Reader, error) {
	return coldload.New(p.catalog, p.classes, coldload.Config{PlanRefs: refs, Window: 2, GapBytes: 100, Footers: 2, ScanRefs: 50, Clock: p.now, CallerConfirmsEnd: true})
}

// got is a row that a read gave.
type got struct {
	at  segment.Pos
	sum uint64
}

func (p *process) read(ctx context.Context, r *coldload.Reader, rng *rand.Rand) {
	p.beginRead()
	stream := streamNames[rng.IntN(len(streamNames))]
	from, tip := p.sim.check.readFrom(stream, rng)
	slow := rng.IntN(3) == 0
	for {
		var rows []got
		var end error
		for row, err := range r.Rows(ctx, stream, from, segment.Pos{}) {
			if err != nil {
				end = err
				break
			}
			rows = append(rows, got{row.Pos(), segment.RowSum(row.Row)})
			if slow && rng.IntN(4) == 0 { // its plan ages, and what it names goes
				p.pause(ctx, time.Duration(rng.Int64N(int64(p.sim.cfg.ReadGrace))))
			}
		}
		p.hit("read " + readKind(end))
		p.sim.check.read(p, stream, from, p.keptRows(stream, tip), rows, end)
		loss, ok := acceptedLoss(end)
		if !ok || !p.alive() {
			return
		}
		p.hit("read on behind a loss")
		p.sim.check.behindLoss(p, loss)
		from = loss.First
	}
}

// acceptedLoss is an end of a read that says where to go on.
func acceptedLoss(end error) (*coldload.ReadError, bool) {
	var e *coldload.ReadError
	ok := errors.As(end, &e) && e.Accepted()
	return e, ok
}

// readFrom draws where to begin, and says how many rows the stream had by then.
func (k *checker) readFrom(stream string, rng *rand.Rand) (from segment.Pos, tip int) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	t := k.model.stream(stream)
	if tip = k.rowsInCatalog(t); tip > 0 && rng.IntN(3) == 0 {
		from = t.at[rng.IntN(tip)]
	}
	return from, tip
}

// read is I7: every read is complete, or a typed error; and its rows are the history's.
func (k *checker) read(p *process, stream string, from segment.Pos, tip int, rows []got, end error) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if k.switchedDuring(p) {
		k.everStored(p, stream, rows)
		return
	}
	k.sim.cat.View(func(v memory.View) {
		next, ok := k.given(v, p, stream, from, rows)
		if !ok {
			return
		}
		if end == nil && p.alive() {
			k.skipped(v, p, stream, next, tip)
		}
		at := from
		if n := len(rows); n > 0 {
			at = rows[n-1].at.Next()
		}
		k.readEnd(p, stream, k.overtaken(v, stream, at), k.atLoss(v, p, stream, at), end)
	})
}

// skipped: rows that a read left out have to be dead or cleaned.
func (k *checker) skipped(v memory.View, p *process, stream string, from, to int) {
	t := k.model.stream(stream)
	for i := from; i < to; i++ {
		if k.isLive(v, stream, t.chain[i], t.at[i]) && !k.wasCleaned(stream, t.at[i]) {
			k.violated("I7", "%s read %q and was not given the live row at %s: between rows %d and %d", p.name, stream, t.at[i], from, to)
			return
		}
	}
}

// readEnd says which errors a read may end in. overtaken: live_from passed the position
// from which it had yet to give. lost: the row there is one that was lost.
func (k *checker) readEnd(p *process, stream string, overtaken, lost bool, end error) {
	e, given := acceptedLoss(end)
	given = given || e != nil && k.lost[e.Key] != nil
	lost = lost || given && overtaken // it was lost when the read planned, and a trim took it since
	switch {
	case errors.Is(end, coldload.ErrLost) && k.excused(exemptLostRead, lost):
	case errors.Is(end, coldload.ErrLost) && k.excusedAsStale():
	case errors.Is(end, coldload.ErrCorrupt) && k.failedAtRestoredPiece(end.Error()):
	case end == nil, !p.alive():
	case errors.Is(end, coldload.ErrLost), errors.Is(end, coldload.ErrCorrupt), errors.Is(end, segment.ErrCorrupt):
		k.violated("I7", "%s read %q: %v", p.name, stream, end)
	case errors.Is(end, coldload.ErrTrimmed), errors.Is(end, coldload.ErrDeleted):
		if !overtaken {
			k.violated("I7", "%s read %q, of which nothing was trimmed that it had yet to give: %v", p.name, stream, end)
		}
	case errors.Is(end, catalog.ErrNotFound), errors.Is(end, catalog.ErrUnavailable), errors.Is(end, catalog.ErrAmbiguous),
		errors.Is(end, objstore.ErrUnavailable), errors.Is(end, objstore.ErrShort), errors.Is(end, context.DeadlineExceeded):
	default:
		k.violated("I7", "%s read %q: an error of no kind: %v", p.name, stream, end)
	}
}

func readKind(err error) string {
	switch {
	case errors.Is(err, coldload.ErrTrimmed):
		return "trimmed"
	case errors.Is(err, coldload.ErrDeleted):
		return "deleted"
	case errors.Is(err, coldload.ErrLost):
		return "lost"
	case errors.Is(err, catalog.ErrNotFound):
		return "not found"
	}
	return kindOf(err)
}

func (p *process) scan(ctx context.Context, r *coldload.Reader, rng *rand.Rand) {
	p.beginRead()
	chain, tip, ok := p.sim.check.scanOf(rng)
	if !ok {
		return
	}
	var rows []coldload.ShardRow
	var end error
	for row, err := range r.Scan(ctx, chain, 0) {
		if err != nil {
			end = err
			break
		}
		rows = append(rows, row)
	}
	p.hit("scan " + readKind(end))
	p.sim.check.scanned(p, chain, p.keptSeqs(chain, tip), rows, end)
}

func (k *checker) scanOf(rng *rand.Rand) (segment.Chain, int, bool) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	var chains []segment.Chain
	k.sim.cat.View(func(v memory.View) {
		for row := range v.Chains() {
			chains = append(chains, row.Chain)
		}
	})
	if len(chains) == 0 {
		return segment.Chain{}, 0, false
	}
	c := chains[rng.IntN(len(chains))]
	return c, int(min(k.model.chain(c).last(), k.catalogNext(c)-1)), true
}

// scanned is I7 for a shard scan.
func (k *checker) scanned(p *process, c segment.Chain, tip int, rows []coldload.ShardRow, end error) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if k.switchedDuring(p) {
		for _, r := range rows {
			k.everStored(p, r.Stream, []got{{segment.Pos{Epoch: c.Epoch, Seq: r.Seq}, segment.RowSum(r.Row)}})
		}
		return
	}
	h := k.model.chain(c)
	k.sim.cat.View(func(v memory.View) {
		next := segment.Seq(1)
		for _, r := range rows {
			if r.Seq < next || r.Seq > h.last() || h.at(r.Seq).past != (past{r.Stream, segment.RowSum(r.Row)}) {
				k.violated("I7", "%s scanned %s and got seq %d of %q, which is not the history's, or not in order", p.name, c, r.Seq, r.Stream)
				return
			}
			k.returned(p.name, p.readBegan, k.model.byPayload[string(r.Payload)])
			k.unscanned(v, p, c, next, r.Seq)
			next = r.Seq + 1
		}
		if end == nil && p.alive() {
			k.unscanned(v, p, c, next, segment.Seq(tip)+1)
		}
		row := v.Chain(c)
		k.readEnd(p, c.String(), row != nil && next <= row.WatermarkSeq, k.atChainLoss(c, next), end)
	})
}

func (k *checker) unscanned(v memory.View, p *process, c segment.Chain, from, to segment.Seq) {
	for _, row := range k.model.chain(c).between(from, to) {
		if k.shardReadNeeds(v, c, row) {
			k.violated("I7", "%s scanned %s and was not given seq %d of %q, which is live", p.name, c, row.seq, row.stream)
			return
		}
	}
}

// shardReadNeeds reports whether a read of a whole shard may not omit a row.
func (k *checker) shardReadNeeds(v memory.View, c segment.Chain, row pastRow) bool {
	at := segment.Pos{Epoch: c.Epoch, Seq: row.seq}
	return !row.hole && row.stream[0] != '~' && k.isLive(v, row.stream, c, at) && k.erasableAt(row.stream, at) == nil
}

// atChainLoss is atLoss for a scan.
func (k *checker) atChainLoss(c segment.Chain, next segment.Seq) bool {
	h := k.model.chain(c)
	for _, row := range h.between(next, h.last()+1) {
		if row.stream == "~missing" || k.isLost(row.stream, segment.Pos{Epoch: c.Epoch, Seq: row.seq}) {
			return true // that row, or one that is merged with it; it may be dead by now
		}
	}
	return false
}
