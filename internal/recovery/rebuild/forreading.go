package rebuild

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// A catalog for reading describes a deployment that keeps running. It must decide nothing that the
// deployment can still decide differently: the end of a shard, a term, or a transaction's outcome.

// loadForReading is load without any write to the buckets.
func (r *run) loadForReading(ctx context.Context) error {
	r.progress("Creating the catalog", 0, 0)
	for _, c := range r.ordered {
		c.removeFence()
		c.finish(r.Now(), r.generation)
	}
	r.keepEpochOpen()
	cat, err := r.Create(ctx)
	if err != nil {
		return err
	}
	steps := []func(context.Context, catalog.Catalog) error{r.loadState, r.loadFormatLevel, r.loadRows, r.loadSettings, r.loadTopics}
	for _, step := range steps {
		if err := step(ctx, cat); err != nil {
			return fmt.Errorf("fill the temporary catalog: %w", err)
		}
	}
	if r.mark == (witness.Mark{}) {
		return nil
	}
	return witness.Adopt(ctx, cat, r.mark)
}

// removeFence undoes the fence that closeChain added in memory. Lost rows before it stay lost.
func (c *chain) removeFence() {
	was, row := c.beforeFence, &c.row
	if was == nil {
		return
	}
	// With a rebuild's term that has not begun, catalog.CheckToken accepts every later term and finds no fork.
	c.terms[row.Term] = catalog.TermRow{Chain: c.Chain, Term: row.Term, Owner: catalog.RebuildOwner()}
	row.AbsorbedEnd--
	row.Condemned, row.Trimmed = min(row.Condemned, row.AbsorbedEnd), min(row.Trimmed, row.AbsorbedEnd)
	row.Term, row.LastTerm, row.LastUUID, row.Owner, row.Closed = was.Term, was.LastTerm, was.LastUUID, was.Owner, false
	for _, t := range c.terms {
		if t.First != 0 { // a head does not record the term of its last slot
			row.LastTerm = max(row.LastTerm, t.Term)
		}
	}
	c.history = slices.DeleteFunc(c.history, func(s catalog.LoadSlot) bool { return s.ID == row.AbsorbedEnd })
}

// keepEpochOpen marks the epoch that can still get rows, so that no reader moves past it during a reshard.
func (r *run) keepEpochOpen() {
	var current segment.Epoch
	for i := range r.epochs {
		if e := r.epochs[i].Epoch; r.hasOpened(e) {
			current = e
		}
	}
	for _, c := range r.ordered {
		switch {
		case c.Epoch < current:
			c.row.Closed = true
		case c.Epoch == current:
			c.top.State = catalog.TopologyOpen
		default:
			c.top.State = catalog.TopologyOpening
		}
	}
}

// hasOpened reports whether the bucket shows that all epochs before e have ended.
func (r *run) hasOpened(e segment.Epoch) bool {
	saved := catalog.EpochIn(r.settings.Epochs, e)
	recorded := saved != nil && saved.State != catalog.TopologyOpening
	hasSlots := slices.ContainsFunc(r.ordered, func(c *chain) bool { return c.Epoch == e && c.row.AbsorbedEnd > 1 })
	earlierOpen := slices.ContainsFunc(r.ordered, func(c *chain) bool { return c.Epoch < e && !c.row.Closed })
	return recorded || hasSlots || !earlierOpen
}

// keepTransactionsOpen stores the outcomes of the chosen cut. Every transaction that it had not decided is open.
func (r *run) keepTransactionsOpen(o *outcomes) error {
	view := o.view(o.chosen)
	undecided := doubts{chosen: view, newest: view, found: map[txn.Number]InDoubt{}}
	prefix := topic.Prefix(r.state[topic.PrefixKey])
	if err := undecided.addListed(o, prefix); err != nil {
		return err
	}
	var producers []txn.Producer
	for _, open := range view.Running() {
		producers = append(producers, producerOf(open, undecided.found[open.Number].Partitions, nil, prefix))
	}
	producers = append(producers, addPlaceholders(&view.Lanes[0], r.boundsAfter(o.chosen, prefix), prefix)...)
	for l := range txn.Lane(txn.Lanes) {
		was := &view.Lanes[l]
		head := txn.Head{Lane: l, Serial: was.Serial, Next: was.Next, Open: was.Open, Aborts: was.Aborts, Forgotten: was.Forgotten, Forgets: was.Forgets}
		change := head.Put()
		r.state[change.Key] = change.Value
		r.restoreRanges(o, view.Ranges[l])
	}
	for _, p := range producers {
		record, err := json.Marshal(p)
		if err != nil {
			return err
		}
		r.state[txn.ProducerKey(p.ID)] = record
	}
	return nil
}

// boundsAfter returns, for each partition that may have rows that are newer than a cut, a position before them.
func (r *run) boundsAfter(c *storedCut, prefix topic.Prefix) map[string]segment.Pos {
	bounds := map[string]segment.Pos{}
	for _, chunk := range r.chunksAfter(c.Starts, prefix) {
		stream, before := chunk.track.stream.name, segment.Pos{Epoch: chunk.track.chain.Epoch, Seq: chunk.First - 1}
		bound, found := bounds[stream]
		if prefix.Has(stream) && (!found || before.Less(bound)) {
			bounds[stream] = before
		}
	}
	return bounds
}

// placeholderPartitions keeps a record below catalog.MaxStateValue, even with one topic per partition.
const placeholderPartitions = 2000

// addPlaceholders lists open transactions in place of those that began, or added a partition, after the cut.
// Only their rows identify the real ones. Readers check each row after a bound, so indexing need not read any.
// No outcome changes, because every Number from head.Next on is already open.
func addPlaceholders(head *txn.Head, bounds map[string]segment.Pos, prefix topic.Prefix) (added []txn.Producer) {
	for streams := range slices.Chunk(slices.Sorted(maps.Keys(bounds)), placeholderPartitions) {
		n := max(head.Next, txn.Lanes+txn.Number(head.Lane)) // zero is no transaction
		open := txn.Running{Number: n, ID: fmt.Sprintf("(unknown transactions %d)", n)}
		head.Open, head.Next = append(slices.Clip(head.Open), open), n+txn.Lanes
		added = append(added, producerOf(open, streams, bounds, prefix))
	}
	return added
}

// producerOf tells readers where to look for an open transaction. They search all of a partition that has no bound.
func producerOf(open txn.Running, streams []string, bounds map[string]segment.Pos, prefix topic.Prefix) txn.Producer {
	p := txn.Producer{Identity: txn.Identity{ID: open.ID}, State: txn.Ongoing, Number: open.Number, Started: open.Started}
	for _, stream := range streams {
		name, partition, _ := prefix.Parse(stream)
		if len(p.Topics) == 0 || p.Topics[len(p.Topics)-1].Name != name {
			p.Topics = append(p.Topics, txn.Topic{Name: name, After: map[int32]segment.Pos{}})
		}
		p.Topics[len(p.Topics)-1].After[partition] = bounds[stream]
	}
	return p
}
