package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// InDoubt is a transaction that was open, or whose commit the bucket cannot prove. The rebuild undid
// all of it, although its producer may have been told that it committed.
type InDoubt struct {
	Number txn.Number `json:"number,string"`
	ID     string     `json:"transactional_id,omitempty"` // empty if unknown
	// Partitions are the streams that it is known to have included, in order.
	Partitions []string `json:"partitions,omitempty"`
}

// doubts collects them from the cuts and the rows.
type doubts struct {
	chosen, newest *txn.View
	found          map[txn.Number]InDoubt
}

// add ignores a transaction that is restored, or that was hidden anyway.
func (d doubts) add(n txn.Number, id, stream string) {
	if d.chosen.Of(n) != txn.Open || d.newest.Of(n).Hidden() {
		return
	}
	t := d.found[n]
	t.Number, t.ID = n, cmp.Or(t.ID, id)
	if i, listed := slices.BinarySearch(t.Partitions, stream); !listed && stream != "" {
		t.Partitions = slices.Insert(t.Partitions, i, stream)
	}
	d.found[n] = t
}

// addIssued adds the transactions that began between the two cuts.
func (d doubts) addIssued() {
	for l, ranges := range d.newest.Ranges {
		n := d.chosen.Lanes[l].Next
		for _, hidden := range append(ranges, txn.Range{First: d.newest.Lanes[l].Next}) {
			for ; n != 0 && n < hidden.First; n += txn.Lanes {
				d.add(n, "", "")
			}
			n = max(n, hidden.Last+txn.Lanes)
		}
	}
}

// addListed adds the transactions that cuts list as open.
func (d doubts) addListed(o *outcomes, prefix topic.Prefix) error {
	// An incremental cut leaves the partitions of unchanged transactions to earlier ones.
	earlier := slices.DeleteFunc(slices.Clone(o.earlier), func(c *storedCut) bool {
		return !slices.ContainsFunc((&txn.Heads{Lanes: c.Heads}).Running(), func(r txn.Running) bool { return d.chosen.Of(r.Number) == txn.Open })
	})
	for _, c := range slices.Concat(earlier, []*storedCut{o.chosen}, o.later) {
		for _, open := range (&txn.Heads{Lanes: c.Heads}).Running() {
			d.add(open.Number, open.ID, "")
		}
		err := c.entry.decode(func(rec *journal.Record) {
			for _, open := range rec.Open {
				for _, i := range open.Partitions {
					d.add(open.Number, "", prefix.Stream(open.Topic, i))
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// findDoubts returns them in order.
func (r *run) findDoubts(ctx context.Context, o *outcomes) ([]InDoubt, error) {
	d, prefix := doubts{o.view(o.chosen), o.view(o.newest), map[txn.Number]InDoubt{}}, topic.Prefix(r.state[topic.PrefixKey])
	d.addIssued()
	if err := d.addListed(o, prefix); err != nil {
		return nil, err
	}
	err := each(ctx, min(r.Concurrency, cutReads), groupCuts(r.chunksAfter(o.chosen.Starts, prefix)), func(ctx context.Context, chunks []cut) error {
		return r.scanChunks(ctx, chunks, d)
	})
	return slices.SortedFunc(maps.Values(d.found), func(a, b InDoubt) int { return cmp.Compare(a.Number, b.Number) }), err
}

// chunksAfter returns the chunks of partitions that can have rows of transactions that a cut does not know.
func (r *run) chunksAfter(starts []journal.ChainEnd, prefix topic.Prefix) (chunks []cut) {
	var epoch segment.Epoch
	from := map[segment.Chain]segment.Seq{}
	for _, s := range starts {
		epoch, from[s.Chain] = min(cmp.Or(epoch, s.Chain.Epoch), s.Chain.Epoch), s.Next
	}
	for _, s := range r.sorted {
		if own := topic.PrefixOf(s.name); own == "" || own != cmp.Or(prefix, own) {
			continue
		}
		for _, t := range s.tracks {
			for _, p := range t.within(interval{from[t.chain.Chain], math.MaxUint64}) {
				if p.object != nil && t.chain.Epoch >= epoch {
					chunks = append(chunks, cut{piece: p})
				}
			}
		}
	}
	return chunks
}

// scanChunks reads chunks of one object. Damage only shortens the report: the rows are hidden by their Numbers.
func (r *run) scanChunks(ctx context.Context, chunks []cut, d doubts) error {
	o, start, last := chunks[0].object, chunks[0].offset, chunks[len(chunks)-1]
	body, _, err := o.copies[0].ReadRange(ctx, o.key, start, last.offset+last.stored-start)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return errVanished
	case isDamage(err):
		r.damaged(o.key, causeOf(err))
		return nil
	case err != nil:
		return fmt.Errorf("read %s: %w", o.key, err)
	}
	for _, c := range chunks {
		numbers, err := c.transactions(body[c.offset-start:][:c.stored])
		if err != nil {
			r.damaged(o.key, causeOf(err))
		}
		r.mu.Lock()
		for n := range numbers {
			d.add(n, "", c.track.stream.name)
		}
		r.mu.Unlock()
	}
	return nil
}

func (p *piece) transactions(stored []byte) (map[txn.Number]bool, error) {
	raw, err := segment.DecodeChunk(p.chunk(), stored)
	if err != nil {
		return nil, err
	}
	numbers := map[txn.Number]bool{}
	for b, err := range segment.Frames(raw) {
		if err != nil {
			return numbers, err
		}
		numbers[txn.Number(records.TransactionIn(b.Rows[0].Txn))] = true // a batch belongs to one transaction
	}
	return numbers, nil
}
