package rebuild

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// storedCut is a complete entry with a cut of the transactions. There can be thousands, so their
// larger parts stay compressed.
type storedCut struct {
	*journal.TransactionCut
	entry  journalEntry
	hidden []journal.Hidden
	// history is the same for cuts that cannot contradict each other, and higher for later ones.
	history uint64
}

// outcomes is what the journal knows about transactions.
type outcomes struct {
	chosen  *storedCut   // empty if no cut can be used
	earlier []*storedCut // of its history, oldest first
	later   []*storedCut // oldest first
	newest  *storedCut   // the last cut whose ranges are known
	hidden  map[txn.Number]journal.Hidden
}

// restoreTransactions returns the transactions and their group offsets to the newest cut whose rows
// are all in the rebuilt log, and hides every other transaction.
func (r *run) restoreTransactions(ctx context.Context) error {
	_, used := r.state[statetable.RebuildTransactions]
	used = used || r.hasCut
	// Without a journal or a current catalog, only the rows can tell whether there were any.
	catalogExported := r.previousCurrent && r.exported != nil
	stateKnown := r.checkpointed || catalogExported
	if !used && stateKnown {
		return nil
	}
	entries := r.journalEntries()
	cuts, err := r.readCuts(ctx, entries)
	if err != nil {
		return err
	}
	o := r.chooseCut(cuts)
	if r.ForReading {
		return r.keepTransactionsOpen(o)
	}
	for _, rec := range o.chosen.entry {
		if rec.bucket == nil && !slices.Contains(r.unsaved, rec.name) {
			r.unsaved = append(r.unsaved, rec.name)
		}
	}
	doubts, err := r.findDoubts(ctx, o)
	if err != nil {
		return err
	}
	if !used && len(doubts) == 0 {
		return nil
	}
	if len(doubts) > 0 { // otherwise those of an interrupted rebuild remain
		r.caveats.InDoubt, r.caveats.Unlisted = doubts, 0
	}
	if r.mayLackMirroredRows() && !r.fromBackup {
		r.caveat("Unless the writers stopped normally, their last transactions may have left nothing in the bucket. Those are undone, and cannot be listed. Salvage reports their rows.")
	}
	r.restoreLanes(o, doubts)
	return r.restoreOffsets(entries, o)
}

// readCuts also reads the entries before the newest checkpoint, whose own cut may lack rows.
func (r *run) readCuts(ctx context.Context, entries []journalEntry) (cuts []*storedCut, _ error) {
	decoding := make(chan struct{}, 4)
	err := each(ctx, r.Concurrency, slices.Concat(entries...), func(ctx context.Context, rec *record) error {
		if rec.body != nil {
			return nil
		}
		return r.unlessDamaged(rec, r.readJournalRecord(ctx, rec, decoding))
	})
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		c := &storedCut{entry: e, history: 2*uint64(e[0].Revision) + 1}
		if err := e.decode(func(rec *journal.Record) { c.TransactionCut, c.hidden = rec.Cut, append(c.hidden, rec.Hidden...) }); err != nil {
			return nil, err
		}
		if c.TransactionCut != nil && e.complete() {
			cuts = append(cuts, c)
		}
	}
	for _, c := range cuts {
		// To a repeated rebuild, even a healthy catalog is stale.
		if c.entry[0].N == 0 && !c.continues(cuts) {
			c.history, c.Seen = c.history-1, 0
		}
	}
	slices.SortStableFunc(cuts, compareCuts)
	return cuts, nil
}

func compareCuts(a, b *storedCut) int {
	return cmp.Or(cmp.Compare(a.history, b.history), cmp.Compare(a.Serial(), b.Serial()), cmp.Compare(a.Seen, b.Seen))
}

// decode visits the valid records.
func (e journalEntry) decode(visit func(*journal.Record)) error {
	for _, rec := range e {
		if rec.body != nil {
			decoded, err := journal.Decode(rec.body)
			if err != nil {
				return err
			}
			visit(decoded)
		}
	}
	return nil
}

// chooseCut selects the newest cut whose aborts are all known and whose rows are all in the log.
// Any later one could return an aborted row, or only a part of a transaction.
func (r *run) chooseCut(cuts []*storedCut) *outcomes {
	end := len(cuts)
	if end > 1 && r.outdatesBucket(cuts[end-1], cuts[end-2]) {
		end--
	}
	for end > 0 {
		start := slices.IndexFunc(cuts, func(c *storedCut) bool { return c.history == cuts[end-1].history })
		hidden, known := joinRanges(cuts[start:end])
		var proven uint64
		for i := end - 1; i >= start; i-- {
			c := cuts[i]
			proven = max(proven, c.Proven)
			abortsKnown := i < start+known
			if !abortsKnown {
				continue
			}
			rowsInLog := c.Serial() <= proven || !slices.ContainsFunc(c.Mirrored, r.lacksRows)
			if rowsInLog {
				return &outcomes{chosen: c, earlier: cuts[start:i], later: cuts[i+1:], newest: cuts[start+known-1], hidden: hidden}
			}
		}
		end = start
	}
	none := &storedCut{TransactionCut: &journal.TransactionCut{}}
	return &outcomes{chosen: none, later: cuts, newest: none}
}

// outdatesBucket reports whether a cut is from a catalog that ran on after the bucket was backed up, so
// that its transactions lack rows, or it has forgotten aborts whose rows are back.
func (r *run) outdatesBucket(c, before *storedCut) bool {
	if !journal.IsExport(c.entry[0].Key) {
		return false
	}
	followsBucket := c.history == before.history && c.Proven <= before.Serial()
	if followsBucket {
		return false
	}
	for l := range c.Heads {
		if now, was := &c.Heads[l], &before.Heads[l]; now.Forgotten > was.Forgotten || now.Forgets > was.Forgets {
			return true
		}
	}
	return r.report.Incomplete()
}

// joinRanges returns the ranges of one history by their last Numbers, and for how many of its cuts
// they are complete. After lost entries, an abort could otherwise pass for a commit.
func joinRanges(cuts []*storedCut) (hidden map[txn.Number]journal.Hidden, known int) {
	var none, counts [txn.Lanes]uint64
	for i, c := range cuts {
		connected := true
		for l := range counts {
			connected = connected && c.Base[l] <= counts[l]
		}
		if !connected {
			continue
		}
		known = i + 1
		fullCutInJournal := c.Base == none && !journal.IsExport(c.entry[0].Key)
		if hidden == nil || fullCutInJournal {
			hidden = map[txn.Number]journal.Hidden{} // drops the forgotten aborts
		}
		for _, h := range c.hidden {
			hidden[h.Last] = h
		}
		for l := range counts {
			counts[l] = c.Heads[l].Aborts
		}
	}
	return hidden, known
}

func (r *run) lacksRows(e journal.ChainEnd) bool {
	if r.DryRun && r.mirror.current { // a rebuild would publish them
		return false
	}
	c := r.chains[e.Chain]
	return c == nil || len(c.unpublished([]mirrortable.Extent{{Segment: mirrortable.Segment{Term: e.Term}, Next: e.Next}})) > 0
}

// view returns the outcomes as of a cut whose ranges are known.
func (o *outcomes) view(c *storedCut) *txn.View {
	v := &txn.View{Heads: txn.Heads{Lanes: c.Heads}}
	for _, n := range slices.Sorted(maps.Keys(o.hidden)) {
		if c.Heads[n.Lane()].Ended(n) {
			v.Ranges[n.Lane()] = append(v.Ranges[n.Lane()], o.hidden[n].Range)
		}
	}
	return v
}

// mayUndo reports whether a lane may lose transactions, so that its producers' commits must fail visibly.
func (r *run) mayUndo(o *outcomes, l txn.Lane, doubts []InDoubt) bool {
	head := &o.chosen.Heads[l]
	listed := slices.ContainsFunc(doubts, func(d InDoubt) bool { return d.Number.Lane() == l })
	if listed || len(head.Open) > 0 {
		return true
	}
	stoppedCleanly := head.Released && len(o.later) == 0
	return r.mayLackMirroredRows() && !stoppedCleanly
}

func (r *run) restoreRanges(o *outcomes, ranges []txn.Range) {
	for _, kept := range ranges {
		change := kept.Put()
		r.state[change.Key] = change.Value
		if !kept.Void {
			r.state[o.hidden[kept.Last].AbortKey()] = o.hidden[kept.Last].Abort
		}
	}
}

// restoreLanes restores no transactional ID, which fences every producer.
func (r *run) restoreLanes(o *outcomes, doubts []InDoubt) {
	var seen txn.Number
	if len(doubts) > 0 {
		seen = doubts[len(doubts)-1].Number
	}
	view := o.view(o.chosen)
	for l, head := range view.Lanes {
		u := txn.NewUpdate(nil, txn.Head{Lane: txn.Lane(l), Serial: head.Serial, Next: head.Next, Aborts: head.Aborts, Forgotten: head.Forgotten, Forgets: head.Forgets}, r.Now())
		r.restoreRanges(o, view.Ranges[l])
		for _, open := range head.Open {
			u.Hide(txn.Range{First: open.Number, Last: open.Number, Void: true})
		}
		for _, c := range o.later {
			seen, u.Head.Forgotten = max(seen, c.Heads[l].Next), max(u.Head.Forgotten, c.Heads[l].Forgotten)
		}
		r.forgotAborts = r.forgotAborts || u.Head.Forgotten != 0
		u.Jump(seen)
		u.Head.Rebuilt, u.Head.Undone = u.Now, head.Undone
		if r.mayUndo(o, txn.Lane(l), doubts) {
			u.Head.Undone = u.Now
		}
		for _, change := range u.Changes() {
			r.state[change.Key] = change.Value
		}
	}
	r.state[statetable.RebuildTransactions] = []byte("true")
}
