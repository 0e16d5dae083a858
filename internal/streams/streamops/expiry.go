package streamops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

const progressPrefix = statetable.Expiry

// progress is how far expiry has got in one chain.
type progress struct {
	// RulesVersion is the version of the rules it is valid for. Other rules start from the oldest ref.
	RulesVersion int64                      `json:"rules_version"`
	Ages         map[time.Duration]frontier `json:"ages"`
	// Dated is the digest of the streams that the frontiers have skipped. It must match likewise.
	Dated uint64 `json:"dated,omitempty"`
	// IdleEpoch is the epoch whose owners were asked to delete idle streams, if any. It must match likewise.
	IdleEpoch segment.Epoch `json:"idle_epoch,omitempty"`
	// PolicySeq and PolicySlot are where the watermark would be without rules.
	PolicySeq  segment.Seq `json:"policy_seq"`
	PolicySlot segment.ID  `json:"policy_slot"`

	changed bool
}

// frontier separates a chain's rows that have reached one age from the younger ones.
type frontier struct {
	Below segment.Seq `json:"below"`
	// Due is when the next rows reach the age, or zero if there were none.
	Due time.Time `json:"due,omitzero"`
}

// expiredSpan is the part of a ref that has expired and is not trimmed yet.
type expiredSpan struct {
	ref         *catalog.Ref
	first, last segment.Seq
	ackedIn     segment.Chain // set under the shard's policy; rules do not wait for consumers
}

// expiry is one run over all chains. It reads only the refs that a frontier moves across, so
// streams whose rows are all younger or already expired cost nothing.
type expiry struct {
	*Manager
	rules catalog.PrefixRules
	dated datedStreams // empty in a preview, which may therefore count too much
	// policy replaces the shard retention of all epochs, in a preview.
	policy *catalog.Retention
	// visit receives batches in which each stream's spans are in order.
	visit func([]expiredSpan) error
	// visitIdle receives the streams that have been idle for as long as their rule allows.
	visitIdle func([]catalog.Stream) error
	// saveArrivals allows the run to store arrival times.
	saveArrivals bool

	now      time.Time
	idle     idleRules
	epochs   []catalog.Topology
	progress map[segment.Chain]*progress
}

var errRulesChanged = errors.New("the retention rules changed")

// Expire trims the rows that have outlived their rule, and returns the number of trims. It deletes idle
// streams, or asks their owners to. It calls allow before each batch, and stops with its error.
func (m *Manager) Expire(ctx context.Context, allow func(context.Context) error) (trims int, err error) {
	err = dbsession.Run(ctx, m.cat, func(ctx context.Context) error {
		n, err := m.expireAllChains(ctx, allow)
		trims += n
		return err
	})
	return trims, err
}

func (m *Manager) expireAllChains(ctx context.Context, allow func(context.Context) error) (trims int, err error) {
	chains, err := m.cat.Chains(ctx)
	if err != nil {
		return 0, err
	}
	rules, version, err := catalog.ReadPrefixRules(ctx, m.state)
	if err != nil {
		return 0, errors.Join(err, m.recordLongChains(ctx, chains))
	}
	err = journal.BatchRepeatable(ctx, func(ctx context.Context) (err error) {
		trims, err = m.expire(ctx, chains, rules, version, allow)
		return err
	})
	if rules.HasIdle() {
		// This has its own journal entries, because a delete is not made again once a new stream has the name.
		deleted, idleErr := m.DeleteIdle(ctx, unowned{m, allow})
		trims, err = trims+deleted.Streams, errors.Join(err, idleErr)
	}
	return trims, errors.Join(err, m.recordLongChains(ctx, chains))
}

func (m *Manager) expire(ctx context.Context, chains []catalog.ChainRow, rules catalog.PrefixRules, version int64, allow func(context.Context) error) (trims int, err error) {
	if len(rules) == 0 || rules.Held() {
		return 0, nil
	}
	dated, err := m.loadDated(ctx, rules)
	if err != nil {
		return 0, err
	}
	run := expiry{Manager: m, rules: rules, dated: dated, saveArrivals: true, visit: func(spans []expiredSpan) error {
		if err := allow(ctx); err != nil {
			return err
		}
		if err := m.checkRules(ctx, rules, spans); err != nil {
			return err
		}
		trimmed, err := m.cat.TrimStreams(ctx, cutsOf(spans))
		trims += len(trimmed)
		return err
	}}
	requests := idleRequester{expiry: &run, rulesVersion: version, allow: allow, unsent: map[idleGroup][]idleStream{}}
	run.visitIdle = func(streams []catalog.Stream) error { return requests.add(ctx, streams) }
	if err := run.begin(ctx); err != nil {
		return 0, err
	}
	stored, err := run.loadProgress(ctx, version)
	if err != nil {
		return 0, err
	}
	if err := requests.dropOutdated(ctx); err != nil {
		return 0, err
	}
	err = errors.Join(run.scanChains(ctx, chains, stored), run.scanDated(ctx))
	if errors.Is(err, errRulesChanged) {
		return trims, nil // the next run applies the new rules
	}
	if unsent := requests.flush(ctx); unsent != nil {
		return trims, errors.Join(err, unsent)
	}
	// A crash here repeats the scan, which finds the streams trimmed.
	return trims, errors.Join(err, run.saveProgress(ctx, chains, version))
}

// checkRules returns errRulesChanged if another age now applies to a span. Other changes must not
// end a run: where topics are created all the time, a long one would never finish.
func (m *Manager) checkRules(ctx context.Context, used catalog.PrefixRules, spans []expiredSpan) error {
	current, _, err := catalog.ReadPrefixRules(ctx, m.state)
	if err != nil {
		return err
	}
	for _, s := range spans {
		_, was := used.Match(s.ref.Stream)
		if _, age := current.Match(s.ref.Stream); age != was {
			return errRulesChanged
		}
	}
	return nil
}

// cutsOf returns one trim per stream, after its last span.
func cutsOf(spans []expiredSpan) (cuts []catalog.StreamCut) {
	seen := map[string]bool{}
	for _, s := range slices.Backward(spans) {
		if !seen[s.ref.Stream] {
			seen[s.ref.Stream] = true
			cuts = append(cuts, catalog.StreamCut{Name: s.ref.Stream, Below: segment.Pos{Epoch: s.ref.Epoch, Seq: s.last + 1}, AckedIn: s.ackedIn})
		}
	}
	return cuts
}

// loadProgress returns the usable progress records by key.
func (e *expiry) loadProgress(ctx context.Context, rulesVersion int64) (map[string]*progress, error) {
	records, err := catalog.AllState(ctx, e.state, progressPrefix)
	stored, dated := map[string]*progress{}, e.dated.digest()
	for _, rec := range records {
		var p progress
		if json.Unmarshal(rec.Value, &p) == nil && p.RulesVersion == rulesVersion && p.Dated == dated && p.IdleEpoch == e.idleEpoch() && p.Ages != nil {
			stored[rec.Key] = &p
		}
	}
	return stored, err
}

// saveProgress needs no compare-and-set: overwriting another auditor's record only repeats work.
func (e *expiry) saveProgress(ctx context.Context, chains []catalog.ChainRow, rulesVersion int64) error {
	var changes []catalog.StateChange
	dated := e.dated.digest()
	for i := range chains {
		if p := e.progress[chains[i].Chain]; p.changed {
			p.RulesVersion, p.Dated, p.IdleEpoch = rulesVersion, dated, e.idleEpoch()
			value, err := json.Marshal(p)
			if err != nil {
				return err
			}
			changes = append(changes, catalog.StateChange{Key: progressPrefix + chains[i].String(), Value: value, Expect: catalog.AnyVersion})
		}
	}
	return e.updateInBatches(ctx, changes)
}

// begin reads the time, the epochs and what idle rules need.
func (e *expiry) begin(ctx context.Context) (err error) {
	if e.now, err = e.cat.Now(ctx); err != nil {
		return err
	}
	if e.idle, err = e.loadIdleRules(ctx, e.rules); err != nil {
		return err
	}
	e.epochs, err = e.cat.Topologies(ctx)
	return err
}

// scanChains visits what has expired since the stored progress. A failed chain does not stop the others.
func (e *expiry) scanChains(ctx context.Context, chains []catalog.ChainRow, stored map[string]*progress) error {
	if e.policy != nil {
		e.epochs = slices.Clone(e.epochs)
		for i := range e.epochs {
			e.epochs[i].Retention = *e.policy
		}
	}
	e.progress = make(map[segment.Chain]*progress, len(chains))
	for i := range chains {
		p := stored[progressPrefix+chains[i].String()]
		if p == nil {
			p = &progress{Ages: map[time.Duration]frontier{}}
		}
		e.progress[chains[i].Chain] = p
	}
	ages := agesOf(e.rules)
	order := catalog.NewEpochOrder(policyView{e.cat, e.progress}, e.epochs)
	var errs []error
	for i := range chains {
		row := &chains[i]
		if err := errors.Join(e.applyAges(ctx, row, ages), e.applyShardPolicy(ctx, row, order)); err != nil {
			errs = append(errs, fmt.Errorf("expire rows of chain %s: %w", row.Chain, err))
			if ctx.Err() != nil || errors.Is(err, errRulesChanged) {
				break
			}
		}
	}
	return errors.Join(errs...)
}

// agesOf returns the distinct ages and idle times, in order. Each has a frontier.
func agesOf(rules catalog.PrefixRules) (ages []time.Duration) {
	for prefix := range rules {
		ages = append(ages, rules.Rule(prefix).Age)
	}
	slices.Sort(ages)
	return slices.Compact(ages)
}

// window is the rows from one seq up to another, which have reached some ages since the last run.
type window struct {
	from, below segment.Seq
	frontiers   map[time.Duration]frontier // where each of those ages moves to; at most below
}

func windowOf(from segment.Seq, age time.Duration, to frontier) window {
	return window{from, to.Below, map[time.Duration]frontier{age: to}}
}

// mergeWindows joins the windows that overlap, so that no ref is read once per age.
func mergeWindows(windows []window) (merged []window) {
	slices.SortStableFunc(windows, func(a, b window) int { return cmp.Compare(a.from, b.from) })
	for _, w := range windows {
		if len(merged) == 0 || merged[len(merged)-1].below < w.from {
			merged = append(merged, w)
			continue
		}
		last := &merged[len(merged)-1]
		last.below = max(last.below, w.below)
		maps.Copy(last.frontiers, w.frontiers)
	}
	return merged
}

// applyAges advances the chain's frontiers that are due.
func (e *expiry) applyAges(ctx context.Context, row *catalog.ChainRow, ages []time.Duration) (err error) {
	p := e.progress[row.Chain]
	var times *arrivals
	var windows []window
	for _, age := range ages {
		f := p.Ages[age]
		from := max(f.Below, row.WatermarkSeq+1)
		if age == Forever || from >= row.NextSeq || e.now.Before(f.Due) {
			continue
		}
		if times == nil {
			if times, err = e.arrivalsOf(ctx, row.Chain); err != nil {
				return err
			}
		}
		below, next := times.arrivedBy(e.now.Add(-age))
		if f = (frontier{Below: max(from, below)}); !next.IsZero() {
			f.Due = next.Add(age)
		}
		if from < below {
			windows = append(windows, windowOf(from, age, f))
		} else {
			p.Ages[age], p.changed = f, true
		}
	}
	for _, w := range mergeWindows(windows) {
		if err := e.scanRefs(ctx, row, w); err != nil {
			return err
		}
		maps.Copy(p.Ages, w.frontiers)
		p.changed = true
	}
	if times != nil && times.guessed && e.saveArrivals {
		return e.RecordArrivals(ctx, row.Chain)
	}
	return nil
}

// scanRefs visits the refs with rows in a window whose stream's rule has one of the window's ages.
// Compaction only moves a ref's end forwards, so the refs across the window's end are read last.
func (e *expiry) scanRefs(ctx context.Context, row *catalog.ChainRow, w window) error {
	from, below := w.from, w.below
	if from >= below {
		return nil
	}
	for from < below {
		limit := int(min(below-from, deleteBatchSize)) // refs end at distinct seqs
		refs, err := e.cat.ChainRefs(ctx, row.Chain, from, limit)
		if err != nil {
			return err
		}
		if from = below; len(refs) == limit {
			from = refs[limit-1].Last + 1
		}
		refs = slices.DeleteFunc(refs, func(r catalog.Ref) bool { return r.Last >= below })
		if err := e.visitRefs(ctx, row, refs, w); err != nil {
			return err
		}
		if w.isFilledBy(refs) { // so no other ref has a row in it
			return nil
		}
	}
	for after := (*catalog.Ref)(nil); ; {
		refs, more, err := e.cat.RefsAcross(ctx, row.Chain, below-1, after, batchSize)
		if err != nil {
			return err
		}
		if err := e.visitRefs(ctx, row, refs, w); err != nil || !more {
			return err
		}
		after = &refs[len(refs)-1]
	}
}

// isFilledBy reports whether refs that end within the window have a row for each of its seqs.
func (w window) isFilledBy(refs []catalog.Ref) bool {
	var rows uint64
	for i := range refs {
		if refs[i].First >= w.from && refs[i].Kind != catalog.RefLost {
			rows += refs[i].Rows
		}
	}
	return rows == uint64(w.below-w.from)
}

func (e *expiry) visitRefs(ctx context.Context, row *catalog.ChainRow, refs []catalog.Ref, w window) error {
	if err := e.findIdle(ctx, refs, w); err != nil {
		return err
	}
	var names []string
	var spans []expiredSpan
	for i := range refs {
		r := &refs[i]
		_, age := e.rules.Match(r.Stream)
		if below := w.frontiers[age].Below; r.First < below && !e.dated.has(r.Stream) {
			s := expiredSpan{ref: r, first: max(r.First, row.WatermarkSeq+1), last: min(r.Last, below-1)}
			if age == noRule {
				s.ackedIn = row.Chain
			}
			names, spans = append(names, r.Stream), append(spans, s)
		}
	}
	liveFrom := catalog.Trims{}
	if err := liveFrom.Load(ctx, e.cat, row.Epoch, names); err != nil {
		return err
	}
	for i := range spans {
		spans[i].first = max(spans[i].first, liveFrom[names[i]])
	}
	spans = slices.DeleteFunc(spans, func(s expiredSpan) bool { return s.first > s.last })
	if spans = e.withRows(ctx, spans); len(spans) == 0 {
		return nil
	}
	return e.visit(spans)
}
