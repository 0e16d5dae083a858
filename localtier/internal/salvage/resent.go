package salvage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// An append that got no response can be in a quarantine and, once its client has retried it at the
// next owner, in the log too. Batches keep their producer in the bucket, so salvage can find the retry.

// ResentPage is how many refs are planned at once.
const ResentPage = 64

// candidate is a quarantined append with a producer.
type candidate struct {
	first    segment.Seq // in the quarantine
	sequence uint64
	// stamped marks the rows whose time may be the writer's, and so differs in a retry.
	stamped   []bool
	sum       uint64
	continues bool // see leftFrame.continuesBatch
}

func newCandidate(f *leftFrame, sequence uint64) candidate {
	c := candidate{first: f.First, sequence: sequence, stamped: make([]bool, len(f.Rows))}
	kafka := partitions.IsKafkaProducer(f.Producer) // whose retry may have any timestamps
	// Without a digest, either the sequence is derived from the rows or the release is too old to tell.
	noDigest := f.digest.First != f.First
	for i := range f.Rows {
		hasWritersTime := f.digest.Assigned != 0 && f.Rows[i].Time == f.digest.Assigned
		c.stamped[i] = kafka || noDigest || hasWritersTime
	}
	c.continues = kafka && f.continuesBatch()
	c.sum = c.sumOf(&f.Batch)
	return c
}

func (c *candidate) sumOf(b *segment.Batch) uint64 {
	rows := slices.Clone(b.Rows)
	for i := range rows {
		rows[i] = withoutOffset(b.Stream, rows[i])
		if c.stamped[i] {
			rows[i].Time = 0
		}
	}
	return segment.SumRows(b.Stream, rows)
}

// sameRows is checked because the next owner accepts other rows under a sequence it never saw.
func (c *candidate) sameRows(b *segment.Batch) bool {
	return len(b.Rows) == len(c.stamped) && c.sumOf(b) == c.sum
}

// candidates are one stream's, by producer, in the order of the quarantine.
type candidates map[string][]candidate

// erasedRetries recognises a retry that was erased, which leaves only a gap without a producer.
// An owner accepts a producer's sequences in order, so a later append shows that it stored those before.
// It may have forgotten the producer, so the erased rows must fit too.
type erasedRetries struct {
	rows   uint64            // erased in the stream since the fork
	passed map[string]uint64 // rows at each producer's last append
}

// explain reports whether the appends that the log lacks before a producer's sequence were stored and erased.
func (e *erasedRetries) explain(producer string, sequence uint64, skipped []candidate) bool {
	erased := e.rows - e.passed[producer]
	e.passed[producer] = e.rows
	if len(skipped) == 0 || !partitions.MustPrecede(producer, skipped[0].sequence, len(skipped[0].stamped), sequence) {
		return false
	}
	var missing uint64
	for i := range skipped {
		missing += uint64(len(skipped[i].stamped))
	}
	return missing <= erased
}

// resentFinder finds the quarantined frames that the log has after the fork.
type resentFinder struct {
	job      *job
	pending  map[string]candidates // that no search has decided; nil before the first
	searched map[string]bool
	// leading and trailing mark, by first seq, the appends with which a producer begins and ends here.
	leading, trailing map[segment.Seq]bool
	flushed           map[segment.Shard]bool
	found             map[segment.Seq]bool // by the frame's first seq
}

// has searches a stream the first time that one of its frames has a producer.
func (r *resentFinder) has(ctx context.Context, f *leftFrame) (bool, error) {
	if f.Producer == "" {
		return false, nil
	}
	if r.pending == nil {
		r.pending, r.found = map[string]candidates{}, map[segment.Seq]bool{}
		// Damage to the directory does not hold up the frames before it. The salvage fails when it gets there.
		if err := r.job.eachFrame(ctx, r.collect); err != nil && !segment.IsStructural(err) && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		r.markEnds()
	}
	if wanted := r.pending[f.Stream]; len(wanted) > 0 && !r.searched[f.Stream] {
		if err := r.search(ctx, f.Stream, wanted); err != nil {
			return false, fmt.Errorf("check whether a client has resent them: %w", err)
		}
		r.searched[f.Stream] = true
	}
	return r.found[f.First], nil
}

// markEnds finds the appends that can have been in flight when the shard changed its owner.
func (r *resentFinder) markEnds() {
	r.searched, r.leading, r.trailing = map[string]bool{}, map[segment.Seq]bool{}, map[segment.Seq]bool{}
	for _, stream := range r.pending {
		for producer, appends := range stream {
			inFlight := 1
			if partitions.IsKafkaProducer(producer) {
				inFlight = partitions.RetriedBatches
			}
			for i, whole := 0, 0; i < len(appends) && whole < inFlight; i++ {
				if r.leading[appends[i].first] = true; i+1 == len(appends) || !appends[i+1].continues {
					whole++
				}
			}
			for i, whole := len(appends)-1, 0; i >= 0 && whole < inFlight; i-- {
				if r.trailing[appends[i].first] = true; !appends[i].continues {
					whole++
				}
			}
		}
	}
}

// originOf returns a frame's origin for the owner, or false if it has no producer. Call has first.
func (r *resentFinder) originOf(f *leftFrame) (o stranded.SalvageOrigin, ok bool) {
	if f.Producer == "" {
		return o, false
	}
	o = f.origin()
	undecided := r.pending[f.Stream][o.Producer]
	o.Aliased = r.leading[f.First] || r.trailing[f.First]
	o.Unsent = r.trailing[f.First] && len(undecided) > 0 && undecided[0].first <= f.First
	if f.request != "" {
		o.Producer = namespace.InRequest(f.request, o.Producer)
	}
	return o, true
}

func (r *resentFinder) collect(_ context.Context, f *leftFrame) error {
	if f.Producer == "" || r.job.dir.Erased.Has(&f.Batch) {
		return nil
	}
	if r.pending[f.Stream] == nil {
		r.pending[f.Stream] = candidates{}
	}
	producer, sequence := segment.OriginalProducer(f.Producer, f.Sequence)
	r.pending[f.Stream][producer] = append(r.pending[f.Stream][producer], newCandidate(f, sequence))
	return nil
}

func (r *resentFinder) flush(ctx context.Context, stream string) error {
	shard := segment.ShardOf(stream, r.job.Shards)
	if r.job.DryRun || r.flushed[shard] {
		return nil
	}
	r.flushed[shard] = true
	return r.job.Flush(ctx, shard)
}

// search reads a stream from the fork until no candidate is left, or to the end that it has now.
func (r *resentFinder) search(ctx context.Context, stream string, wanted candidates) error {
	if err := r.flush(ctx, stream); err != nil {
		return err
	}
	// The filter's fork can be later, if a rebuild found a slot missing here. That may have been the next owner's.
	from := segment.Pos{Epoch: r.job.filter.fork.Epoch, Seq: r.job.dir.Left[0].Base}
	page := catalog.PlanRequest{Stream: stream, From: from, Limit: ResentPage}
	failed, incomplete := "", false // the last object that was missing or corrupt
	retries := &erasedRetries{passed: map[string]uint64{}}
	for more := true; more && len(wanted) > 0; {
		plan, err := r.job.Catalog.Plan(ctx, page)
		if errors.Is(err, catalog.ErrNotFound) {
			break
		}
		if err != nil {
			return err
		}
		if more = plan.More; page.To == (segment.Pos{}) {
			page.To = plan.Stream.Last
		}
		for i := 0; i < len(plan.Refs) && len(wanted) > 0; i++ {
			ref := &plan.Refs[i]
			err := r.searchRef(ctx, ref, page.From, wanted, retries)
			if err != nil && !errors.Is(err, objstore.ErrNotFound) && !segment.IsStructural(err) {
				return err
			}
			if err != nil && ref.Key != failed {
				failed, more = ref.Key, true // plan again: compaction may have replaced it
				break
			}
			incomplete = incomplete || err != nil
			page.From = ref.LastPos().Next()
		}
	}
	if incomplete && !slices.Contains(r.job.result.Unchecked, stream) {
		r.job.result.Unchecked = append(r.job.result.Unchecked, stream)
	}
	return nil
}

// searchRef skips rows that are marked lost: the quarantine then has the only copy.
func (r *resentFinder) searchRef(ctx context.Context, ref *catalog.Ref, from segment.Pos, wanted candidates, retries *erasedRetries) error {
	if ref.Kind == catalog.RefLost {
		return nil
	}
	first := ref.First
	if from.Epoch == ref.Epoch {
		first = max(first, from.Seq)
	}
	return slotread.EachFrame(ctx, r.job.Classes, ref, first, ref.Last, func(f *segment.Frame) (more bool, _ error) {
		if f.Kind == segment.KindGap {
			rows, err := r.erasedRows(ctx, ref, first, f)
			retries.rows += rows
			return err == nil, err
		}
		p, ok, err := segment.BatchProducer(f.Payload)
		if err != nil || !ok || p.First < first || p.First > ref.Last {
			return true, err
		}
		sentAs := namespace.WithoutRequest(p.ID)
		if p.ID, p.Sequence = segment.OriginalProducer(sentAs, p.Sequence); wanted[p.ID] == nil {
			return true, nil
		}
		b, err := segment.DecodeBatch(f.Payload)
		if err != nil {
			return false, err
		}
		// Once the log has a sequence, the owner refuses it and those before it.
		left := wanted[p.ID]
		var skipped []candidate
		for ; len(left) > 0 && partitions.NotAfter(p.ID, left[0].sequence, p.Sequence); left = left[1:] {
			if left[0].sequence != p.Sequence {
				skipped = append(skipped, left[0])
				continue
			}
			partlyCleaned := ref.Codec.HasGaps() && len(b.Rows) < len(left[0].stamped)
			if left[0].sameRows(&b) || partlyCleaned {
				r.found[left[0].first] = true
			}
		}
		// A producer that continues under another name has left out those appends.
		if resumed := sentAs != p.ID; retries.explain(p.ID, p.Sequence, skipped) && !resumed {
			for i := range skipped {
				r.found[skipped[i].first] = true
			}
		}
		if wanted[p.ID] = left; len(left) == 0 {
			delete(wanted, p.ID)
		}
		return len(wanted) > 0, nil
	})
}

// erasedRows counts the erased rows of a gap frame from a seq on.
func (r *resentFinder) erasedRows(ctx context.Context, ref *catalog.Ref, first segment.Seq, f *segment.Frame) (uint64, error) {
	_, gap, err := f.Gap()
	if err != nil {
		return 0, err
	}
	if gap.Last < first || gap.First > ref.Last {
		return 0, nil
	}
	erased, err := r.job.topics.erasedIn(ctx, ref)
	if err != nil {
		return 0, err
	}
	gap = gap.Cut(first, ref.Last)
	return erasedRowsOf(&gap, erased), nil
}
