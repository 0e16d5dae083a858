package localtier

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

// ErrRetryUnverifiable means that the append's request is known, but the rows that would show whether
// it included this stream are deleted. Nothing was appended. It matches ErrSequence.
var ErrRetryUnverifiable = fmt.Errorf("%w: the stream's rows from the time of the earlier request are deleted", ErrSequence)

// searchParts reads each part's stream within the range of a request's entry.
func (r requestFinder) searchParts(ctx context.Context, chain segment.Chain, entry *requestEntry, parts []*requestPart) {
	var g errgroup.Group
	g.SetLimit(partSearches)
	for _, p := range parts {
		search := batchSearch{
			s: r.s, chain: chain, stream: p.stream, producer: namespace.InRequest(entry.ID, p.producer.ID), from: entry.start(), to: entry.Last, rows: p.rows,
		}
		ctx := wakeup.Of(ctx).Start(ctx, "search "+p.stream)
		g.Go(func() error {
			switch err := search.run(ctx); {
			case errors.Is(err, ErrRetryUnverifiable):
				p.unverifiable = err
			case err != nil:
				p.err = fmt.Errorf("check whether stream %q has the rows of an earlier attempt: %w", p.stream, err)
			}
			p.batch = search.found
			return nil
		})
	}
	_ = g.Wait() // errors are in the parts
}

// batchSearch looks for a producer's batch among a stream's rows from one seq to another.
type batchSearch struct {
	s                *shardLog
	chain            segment.Chain
	stream, producer string
	from, to         segment.Seq
	rows             int // of the retry

	found  segment.Producer
	sawGap bool // rows in the range were erased or cleaned
}

// run prefers the disk, which also has rows that are unpublished or were just deleted.
func (b *batchSearch) run(ctx context.Context) error {
	if b.chain != b.s.chain {
		return b.inBucket(ctx, b.to)
	}
	for from := b.from; ; {
		err := b.onDisk(ctx, from)
		if notLocal, ok := errors.AsType[*NotLocalError](err); ok && notLocal.First > from {
			from = notLocal.First
			continue
		}
		if err != nil || b.found.First != 0 || from == b.from {
			return err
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
		return ErrRetryUnverifiable
	}
	return nil
}

func (b *batchSearch) onDisk(ctx context.Context, from segment.Seq) error {
	if from > b.to {
		return nil
	}
	var invalid error
	r := b.s.reader(b.stream, from, b.to)
	r.yieldFrame = func(f *segment.Frame) (more bool) {
		more, invalid = b.visit(f)
		return more
	}
	return errors.Join(b.s.readWith(ctx, r, nil), invalid)
}

// inBucket takes a batch to be absent only if every row of the stream in the range is live, or
// marked lost. A retry restores lost rows, but must not bring deleted or erased ones back.
func (b *batchSearch) inBucket(ctx context.Context, to segment.Seq) error {
	ctx, err := b.s.rollback.pinAbsorbed(ctx)
	if err != nil {
		return err
	}
	epoch, deleted := b.chain.Epoch, false
	page := catalog.PlanRequest{Stream: b.stream, From: segment.Pos{Epoch: epoch, Seq: b.from}, To: segment.Pos{Epoch: epoch, Seq: to}, Limit: searchPage}
	for more := true; more; {
		plan, err := planWithForgotten(ctx, b.s, b.s.catalog, page)
		if err != nil {
			return err
		}
		more, deleted = plan.More, deleted || page.From.Less(plan.LiveFrom)
		for i := range plan.Refs {
			ref := &plan.Refs[i]
			if page.From = ref.LastPos().Next(); ref.Kind == catalog.RefLost {
				continue
			}
			err := slotread.EachFrame(ctx, b.s.classes, ref, max(b.from, ref.First), min(to, ref.Last), b.visit)
			if err != nil {
				return err
			}
			if b.found.First != 0 {
				return b.checkFound(ref)
			}
		}
	}
	if deleted || b.sawGap {
		return ErrRetryUnverifiable
	}
	return nil
}
