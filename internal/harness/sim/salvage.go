package sim

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// ruleSalvage: a row that a takeover left behind never enters the log once its stream was
	// deleted or trimmed past it.
	ruleSalvage Rule = "salvage"
	// ruleUnreported: while such a row is missing, the catalog records the failover.
	ruleUnreported Rule = "unreported"
)

type sendFunc = func(context.Context, string, []segment.Row, localtier.AppendOptions) (localtier.Result, error)

// salvageAll does what an operator does: if the default refuses rows that an erasure could not search, it asks for
// them, because the ledger expects every acknowledged row.
func (p *process) salvageAll(q localtier.Quarantine, w *localtier.Writer, send sendFunc) (localtier.SalvageResult, error) {
	result, err := localtier.SalvageWith(p.ctx, q, p.salvageOptions(w, func(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
		p.sim.check.salvagedByDefault(rows)
		return send(ctx, stream, rows, o)
	}))
	if !errors.Is(err, localtier.ErrUnsearched) {
		return result, err
	}
	p.hit("salvage refused unsearched rows")
	options := p.salvageOptions(w, send)
	options.IncludeUnsearched = true
	return localtier.SalvageWith(p.ctx, q, options)
}

// salvagedByDefault checks that no row returns which an erasure has named, unless the catalog may have lost that erasure.
func (k *checker) salvagedByDefault(rows []segment.Row) {
	if cfg := &k.sim.cfg; cfg.Rollback || cfg.Drop {
		return
	}
	k.update(func() {
		for _, row := range rows {
			if r := k.model.byPayload[string(row.Payload)]; r != nil && !r.erasedAt.IsZero() {
				k.violated(ruleErasedRead, "salvage appends %q to %q, although an erasure has named it", short(r.payload), r.stream)
			}
		}
	})
}

// salvageOptions salvage the process's disk through w, which serves every shard.
func (p *process) salvageOptions(w *localtier.Writer, send sendFunc) localtier.SalvageOptions {
	sending := func(now bool) {
		p.sim.applying.Lock()
		defer p.sim.applying.Unlock()
		p.sim.check.salvaging = now
	}
	return localtier.SalvageOptions{
		Catalog: p.catalog, Classes: p.classes, FS: p.machine.disk, Shards: o(w),
		Flush: func(ctx context.Context, _ segment.Shard) error { return w.Flush(ctx) },
		Send: func(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
			sending(true)
			defer sending(false)
			return send(ctx, stream, rows, o)
		},
	}
}

// hiddenFromSalvage reports whether salvage is appending a row whose first copy it cannot find.
func (k *checker) hiddenFromSalvage(r *record) bool {
	var why string
	switch {
	case !k.salvaging:
		return false
	case r.at <= k.rows[r.in].WatermarkSeq:
		why = "has expired"
	case k.isLost(r.stream, r.position()):
		why = "is lost"
	default:
		return false
	}
	k.sim.cover.hitLocked(k.sim, "salvaged a row whose first copy "+why)
	return true
}

// isLeftBehind reports whether only salvage can still add a row to the log.
func (k *checker) isLeftBehind(r *record) bool {
	row := k.rows[r.chain]
	return r.acked == localtier.AckLocal && !r.inHistory && !r.was && (row.Closed || row.LastTerm > r.term)
}

// beginCut precedes a trim below a position or, with the zero position, a delete. The returned
// function follows its success.
func (k *checker) beginCut(stream string, below segment.Pos) (succeeded func()) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.prefix.cuts++
	if below == (segment.Pos{}) {
		k.deleteRequested(stream)
	}
	era := k.era()
	var covered []*record
	for _, r := range k.model.records {
		if r.stream == stream && k.isLeftBehind(r) && (below == segment.Pos{} || segment.Pos{Epoch: r.chain.Epoch, Seq: r.seq}.Less(below)) {
			covered = append(covered, r)
		}
	}
	return func() {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		for _, r := range covered {
			r.deleted = r.deleted || !k.excusedSince(era)
		}
	}
}

// cut is the state of the run when a trim or delete was applied.
type cut struct {
	attempted int                            // rows
	ended     map[segment.Chain]segment.Term // terms up to this one had lost their lease
}

// noteCut follows each step. A delete reaches stranded rows in a second commit, before it returns.
func (k *checker) noteCut(v memory.View, c *call) {
	stream, _, _ := strings.Cut(c.key, " ")
	var others []string
	switch {
	case c.what == "cat TrimStreams":
		others = strings.Fields(strings.Trim(c.key, "[]"))
	case c.what == "cat TrimStream" || c.what == "cat DeleteStream":
	case c.what != "cat UpdateState" || !strings.HasPrefix(c.key, statetable.Deleted):
		return
	default: // each prefix that is deleted is also the name of the only stream that has it
		others = k.topics.justDeleted
		names := append([]string{deletedStream, idleStream}, streamNames...)
		for _, p := range partitions {
			names = append(names, streamOf(p))
		}
		for _, name := range names {
			if strings.Contains(c.key, stranded.Hash(name)) {
				stream = name
			}
		}
	}
	applied := cut{len(k.model.records), map[segment.Chain]segment.Term{}}
	for row := range v.Chains() {
		if applied.ended[row.Chain] = row.Term; row.Term > 0 && !row.Closed && k.sim.databaseNow().Before(row.LeaseEnd) {
			applied.ended[row.Chain]--
		}
	}
	for _, name := range append(others, stream) {
		k.cuts[name] = append(k.cuts[name], applied)
	}
}

// maySkip reports whether salvage listed the i-th row's stream, and a trim or delete came after
// the row or after the end of its term.
func (k *checker) maySkip(i int) bool {
	r := k.model.records[i]
	covered := slices.ContainsFunc(k.cuts[r.stream], func(c cut) bool { return i < c.attempted || r.term <= c.ended[r.chain] })
	return k.unsalvaged[r.stream] && k.excused(exemptSalvageDeleted, covered)
}

// expectReported checks that a failover is reported exactly if rows are missing.
func (s *script) expectReported() {
	p := s.spawn("op9")
	failovers, err := stranded.List(p.ctx, p.catalog)
	s.must(err)
	missing := slices.ContainsFunc(s.model.records, s.check.isLeftBehind)
	s.expect(missing == (len(failovers) > 0), ruleUnreported, "rows are missing: %t; reported failovers: %+v", missing, failovers)
}
