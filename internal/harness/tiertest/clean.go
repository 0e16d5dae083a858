package tiertest

import (
	"bytes"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// Cleaning replaces any rows of some streams with gaps, whatever their keys.
type Cleaning struct {
	Streams []string // of one chain
	Dead    func(*segment.Row) bool
	// ChunkBytes is the raw size of chunks. With 0, each frame is one.
	ChunkBytes int64
	// SkipRefs is how many of each stream's first refs stay as they are.
	SkipRefs int32
	// ClockAhead is how far the cleaner's clock is ahead of the catalog's.
	ClockAhead time.Duration
}

// Clean commits a cleaning, and returns the size of its pack. It needs only T, Catalog and Store.
func (x *Tier) Clean(c Cleaning) int64 {
	x.T.Helper()
	rewrite, size := x.PrepareCleaning(c)
	_, err := x.Catalog.CommitRewrite(x.T.Context(), rewrite)
	x.must(err)
	return size
}

// Erase adds rows of x.Chain to the mask, in ascending order. It needs only T, Catalog and Chain.
func (x *Tier) Erase(stream string, seqs ...segment.Seq) {
	x.T.Helper()
	var b erasure.SeqsBuilder
	for _, seq := range seqs {
		b.Add(seq)
	}
	p, err := erasure.Prepare(x.T.Context(), x.Catalog, []erasure.Entry{{Chain: x.Chain, Stream: erasure.TagOf(stream), Seqs: b.Seqs()}})
	x.must(err)
	_, err = x.Catalog.UpdateState(x.T.Context(), p.Changes...)
	x.must(err)
}

// PrepareCleaning is Clean without the commit.
func (x *Tier) PrepareCleaning(c Cleaning) (r catalog.Rewrite, size int64) {
	x.T.Helper()
	ctx := x.T.Context()
	now, err := x.Catalog.Now(ctx)
	x.must(err)
	var body bytes.Buffer
	w := segment.NewObjectWriter(&body, &segment.Footer{Kind: segment.ObjPack, Object: uuid.New(), Created: now.Add(c.ClockAhead).UnixNano()})
	var revision int32
	for _, stream := range slices.Sorted(slices.Values(c.Streams)) {
		run := x.cleanStream(w, stream, c)
		r.Runs, revision = append(r.Runs, run), max(revision, run.New.Revision+2+c.SkipRefs)
	}
	_, err = w.Finish()
	x.must(err)
	chain := r.Runs[0].New.Chain
	r.Key, r.Nonce = segment.PackKey(chain, 1, 1, uint32(revision)), "clean"
	for i := range r.Runs {
		r.Runs[i].New.Key, r.Runs[i].New.Revision = r.Key, revision
	}
	h := catalog.Holder{Duty: catalog.DutyGC, ID: r.Key, Owner: "test"}
	x.must(x.Catalog.LeaseDuty(ctx, h, time.Second))
	_, err = x.Catalog.Announce(ctx, catalog.Announce{Key: r.Key, Class: segment.ClassStandard, Holder: h, Nonce: r.Nonce, Deadline: time.Minute})
	x.must(err)
	x.Put(r.Key, body.Bytes())
	return r, w.Offset()
}

func (x *Tier) cleanStream(w *segment.ObjectWriter, stream string, c Cleaning) catalog.Run {
	plan, err := x.Catalog.Plan(x.T.Context(), catalog.PlanRequest{Stream: stream, Limit: catalog.MaxPage})
	x.must(err)
	plan.Refs = plan.Refs[c.SkipRefs:]
	var raw []byte
	for i := range plan.Refs {
		raw = append(raw, x.framesOf(&plan.Refs[i])...)
	}
	raw, _, err = segment.CleanFrames(nil, raw, c.Dead)
	x.must(err)
	t, err := segment.TallyFrames(raw)
	x.must(err)
	n := plan.Refs[0]
	n.Last, n.Rows, n.RowSum, n.MinTime, n.MaxTime, n.Bytes, n.Raw = t.Last, t.Rows, t.RowSum, t.MinTime, t.MaxTime, t.Raw, t.Raw
	n.Kind, n.Offset, n.Chunks, n.Codec = catalog.RefPack, w.Offset(), 0, 0
	var size records.Size
	for ; len(raw) > 0; n.Chunks++ {
		head, rest, err := segment.SplitFrames(raw, c.ChunkBytes)
		x.must(err)
		t, err := segment.TallyFrames(head)
		x.must(err)
		chunk := segment.Chunk{Stream: stream, Epoch: n.Epoch, Shard: n.Shard}
		chunk.SetTally(t)
		stored, err := segment.EncodeChunk(new([]byte), &chunk, head)
		x.must(err)
		x.must(w.AddStored(chunk, stored))
		raw, n.Stored, n.Codec, n.CRC, n.Sum = rest, w.Offset()-n.Offset, max(n.Codec, chunk.Codec), chunk.CRC, chunk.Sum
		size = size.Plus(records.Size{Sent: chunk.SentBytes, Stored: chunk.Stored})
	}
	n.SentBytes = size.Sent
	return catalog.Run{Expect: plan.Refs, New: n, Cleaned: true}
}

func (x *Tier) framesOf(ref *catalog.Ref) (frames []byte) {
	body, info, err := x.Store.ReadSuffix(x.T.Context(), ref.Key, segment.ChunkRawMax)
	x.must(err)
	footer, _, err := segment.OpenTail(body, info.Size)
	x.must(err)
	for _, c := range footer.Chunks {
		if c.Stream == ref.Stream {
			raw, err := segment.DecodeChunk(&c, body[c.Offset:c.End()])
			x.must(err)
			raw, _, err = segment.CutRows(raw, ref.First, ref.Last)
			x.must(err)
			frames = append(frames, raw...)
		}
	}
	return frames
}
