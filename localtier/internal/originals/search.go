package originals

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

const (
	// partSearches is how many streams of one request are searched at once.
	partSearches = 16
	// searchPage is how many refs are planned at once.
	searchPage = 64
)

// errDeleted means that the rows which would show whether a stream has a batch are deleted.
var errDeleted = errors.New("the rows are deleted")

// searchParts reads each part's stream within the range of a request's entry.
func (f *Finder) searchParts(ctx context.Context, chain segment.Chain, entry *Entry, parts []*Part) {
	var g errgroup.Group
	g.SetLimit(partSearches)
	for _, p := range parts {
		search := batchSearch{
			finder: f, chain: chain, stream: p.Stream, producer: namespace.InRequest(entry.ID, p.Producer), from: entry.start(), to: entry.Last, rows: p.Rows,
		}
		ctx := wakeup.Of(ctx).Start(ctx, "search "+p.Stream)
		g.Go(func() error {
			switch err := search.run(ctx); {
			case errors.Is(err, errDeleted):
				p.Unverifiable = true
			case err != nil:
				p.Err = fmt.Errorf("check whether stream %q has the rows of an earlier attempt: %w", p.Stream, err)
			}
			p.Batch = search.found
			return nil
		})
	}
	_ = g.Wait() // errors are in the parts
}

// batchSearch looks for a producer's batch among a stream's rows from one seq to another.
type batchSearch struct {
	finder           *Finder
	chain            segment.Chain
	stream, producer string
	from, to         segment.Seq
	rows             int // of the retry

	found  segment.Producer
	sawGap bool // rows in the range were erased or cleaned
}

// run prefers the disk, which also has rows that are unpublished or were just deleted.
func (b *batchSearch) run(ctx context.Context) error {
	if b.chain != b.finder.env.Chain {
		return b.inBucket(ctx, b.to)
	}
	for from := b.from; ; {
		firstLocal, err := b.onDisk(ctx, from)
		if firstLocal > from {
			from = firstLocal
			continue
		}
		if err != nil {
			return err
		}
		if searchedAll := from == b.from; searchedAll || b.found.First != 0 {
			return nil
		}
		return b.inBucket(ctx, min(from-1, b.to))
	}
}

func (b *batchSearch) visit(f *segment.Frame) (more bool, _ error) {
	if f.Kind == segment.KindGap {
		first, last, err := f.Span()
		b.sawGap = b.sawGap || first <= b.to && b.from <= last
		return true, err
	}
	if f.Kind != segment.KindBatch {
		return true, nil
	}
	p, ok, err := segment.BatchProducer(f.Payload)
	if err != nil {
		return false, err
	}
	if ok && p.ID == b.producer && b.from <= p.First && p.First <= b.to {
		b.found = p
	}
	return b.found.First == 0, nil
}

// checkFound fails if the batch that was found in a ref may have lost rows to gaps.
func (b *batchSearch) checkFound(ref *catalog.Ref) error {
	if ref.Codec.HasGaps() && b.found.Last-b.found.First+1 < segment.Seq(b.rows) {
		b.found = segment.Producer{}
		return errDeleted
	}
	return nil
}

func (b *batchSearch) onDisk(ctx context.Context, from segment.Seq) (firstLocal segment.Seq, _ error) {
	if from > b.to {
		return 0, nil
	}
	var invalid error
	firstLocal, err := b.finder.shard.ReadFrames(ctx, b.stream, from, b.to, func(f *segment.Frame) (more bool) {
		more, invalid = b.visit(f)
		return more
	})
	return firstLocal, errors.Join(err, invalid)
}

// inBucket takes a batch to be absent only if every row of the stream in the range is live, or
// marked lost. A retry restores lost rows, but must not bring deleted or erased ones back.
func (b *batchSearch) inBucket(ctx context.Context, to segment.Seq) error {
	ctx, err := b.finder.shard.PinAbsorbed(ctx)
	if err != nil {
		return err
	}
	epoch, deleted := b.chain.Epoch, false
	page := catalog.PlanRequest{Stream: b.stream, From: segment.Pos{Epoch: epoch, Seq: b.from}, To: segment.Pos{Epoch: epoch, Seq: to}, Limit: searchPage}
	for more := true; more; {
		plan, err := b.finder.plan(ctx, page)
		if err != nil {
			return err
		}
		more, deleted = plan.More, deleted || page.From.Less(plan.LiveFrom)
		for i := range plan.Refs {
			ref := &plan.Refs[i]
			page.From = ref.LastPos().Next()
			if ref.Kind == catalog.RefLost {
				continue
			}
			err := slotread.EachFrame(ctx, b.finder.env.Classes, ref, max(b.from, ref.First), min(to, ref.Last), b.visit)
			if err != nil {
				return err
			}
			if b.found.First != 0 {
				return b.checkFound(ref)
			}
		}
	}
	if deleted || b.sawGap {
		return errDeleted
	}
	return nil
}
