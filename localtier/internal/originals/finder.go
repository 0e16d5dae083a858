package originals

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// Shard is what a Finder needs from its shard.
type Shard interface {
	// ReadRows visits a stream's rows on the disk. It reports false if some of them are no longer there.
	ReadRows(ctx context.Context, stream string, from, to segment.Seq, visit func(segment.Row)) (local bool, _ error)
	// ReadFrames visits a stream's frames on the disk. If it fails because some of them are no longer
	// there, it also returns the first seq that is.
	ReadFrames(ctx context.Context, stream string, from, to segment.Seq, visit func(*segment.Frame) (more bool)) (firstLocal segment.Seq, _ error)
	// PinAbsorbed returns a context whose catalog reads include every row that the shard has published.
	PinAbsorbed(ctx context.Context) (context.Context, error)
}

// Finder reads the stored appends of one shard and its ancestors. It is safe for concurrent use.
type Finder struct {
	env    *shardenv.Env
	shard  Shard
	window *producers.Window
}

// NewFinder returns the finder of a shard.
func NewFinder(env *shardenv.Env, shard Shard, window *producers.Window) *Finder {
	return &Finder{env: env, shard: shard, window: window}
}

// Part is one stream's append in a request that may be a retry.
type Part struct {
	Stream   string
	Producer string
	Sequence uint64
	Rows     int

	// FindParts sets the other fields.

	// Batch is the stream's batch of this request, or zero. It is in Chain, whose last term is Term.
	Batch segment.Producer
	Chain segment.Chain
	Term  segment.Term
	// Err is the failure of a search.
	Err error
	// Unverifiable means that a search met deleted rows. That matters only if no chain has the batch.
	Unverifiable bool
}

// Found reports whether the request has a batch in the part's stream.
func (p *Part) Found() bool { return p.Batch.First != 0 }

// Matches reports whether that batch has the part's sequence and number of rows.
func (p *Part) Matches() bool {
	return p.Found() && p.Batch.Sequence == p.Sequence && p.Batch.Last-p.Batch.First+1 == segment.Seq(p.Rows)
}

func (p *Part) decided() bool { return p.Found() || p.Err != nil }

// FindParts looks for the batch of each part in earlier epochs, and then in this chain, whose durable
// entry for the request is own.
func (f *Finder) FindParts(ctx context.Context, own *Entry, parts []*Part) {
	for _, earlier := range f.earlierEntries(own.ID, parts) {
		f.findInChain(ctx, earlier.chain.Chain, earlier.chain.Term, &earlier.entry, earlier.parts)
	}
	if own.First != 0 {
		f.findInChain(ctx, f.env.Chain, f.env.Term(), own, parts)
	}
}

func (f *Finder) findInChain(ctx context.Context, chain segment.Chain, term segment.Term, entry *Entry, parts []*Part) {
	parts = slices.DeleteFunc(slices.Clone(parts), (*Part).decided)
	if !entry.place(parts) {
		f.searchParts(ctx, chain, entry, parts)
	}
	for _, p := range parts {
		p.Chain, p.Term = chain, term
	}
}

// earlierEntry is a request's entry in a closed chain, with the parts whose streams were in that chain.
type earlierEntry struct {
	chain *producerwindow.Ancestor
	entry Entry
	parts []*Part
}

// earlierEntries returns the oldest epoch first, because a retry stores only what earlier attempts have left.
func (f *Finder) earlierEntries(name string, parts []*Part) (entries []*earlierEntry) {
	byChain := map[segment.Chain]*earlierEntry{}
	for _, p := range parts {
		for _, found := range f.window.AllAncestorsOf(p.Stream, name) {
			e := byChain[found.Ancestor.Chain]
			if e == nil {
				e = &earlierEntry{chain: found.Ancestor, entry: Entry{found.Last}}
				byChain[found.Ancestor.Chain], entries = e, append(entries, e)
			}
			e.parts = append(e.parts, p)
		}
	}
	slices.SortStableFunc(entries, func(a, b *earlierEntry) int { return int(a.chain.Chain.Epoch) - int(b.chain.Chain.Epoch) })
	return entries
}

// plan returns an empty plan for an unknown stream. If the stream may be forgotten, LiveFrom is after its rows.
func (f *Finder) plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	plan, err := f.env.Catalog.Plan(ctx, r)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return plan, err
	}
	if len(plan.Refs) > 0 {
		return plan, nil
	}
	h, err := forgotten.Of(ctx, f.env.Catalog, r.Stream)
	if err != nil {
		return plan, err
	}
	if end := h.End(r.Stream); plan.LiveFrom.Less(end) {
		plan.LiveFrom = end
	}
	return plan, nil
}
