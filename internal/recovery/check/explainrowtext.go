package check

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
)

// explainRow turns facts into sentences. It is pure: all it knows of the world is in f.
func explainRow(f *RowFacts) *Explanation {
	e := &Explanation{Subject: fmt.Sprintf("stream %q, row %s", f.Stream, f.pos()), Kind: "row", Row: f, Why: []string{}, Next: []string{}}
	f.whereabouts(e)
	switch {
	case f.Forked != "":
		e.is(IsForked, "the log diverged from this position after a takeover")
		e.next("%s", f.Forked)
	case f.Tip.Less(f.pos()):
		f.beyondIs(e)
	case f.pos().Less(f.LiveFrom):
		f.givenUpIs(e)
	case f.Erased:
		e.is(IsErased, "it was erased, and readers skip it")
		e.next("strandline receipts ls shows whether the bytes of erased rows have left the bucket")
	case f.Ref == nil:
		f.unservedIs(e)
	case f.Ref.Kind == string(catalog.RefLost):
		e.is(IsLost, "accepted as lost by an operator or a rebuild: readers get a clear error for rows %d to %d", f.Ref.First, f.Ref.Last)
		e.next("this is permanent; the audit table records the loss and its reason")
	default:
		if f.servedIs(e); f.Read != nil {
			f.transactions.amend(e, []byte(f.Read.Txn))
		}
	}
	if e.Situation != BeyondTip && e.Situation != NoRow && e.Situation != IsForked {
		for _, step := range f.Way {
			e.why("storage history: %s", step)
		}
	}
	return e
}

// whereabouts says which chain has the row and who wrote it.
func (f *RowFacts) whereabouts(e *Explanation) {
	if f.Chain == nil {
		return
	}
	from := "its first row"
	if f.LiveFrom.Seq > 0 {
		from = f.LiveFrom.String()
	}
	e.why("chain %s of its shard; the stream is live from %s on, its last row is %s", f.Chain.Chain, from, f.Tip)
	if f.Owner != nil {
		e.why("written under term %d by owner %s", f.Term, *f.Owner)
	}
}

func (f *RowFacts) beyondIs(e *Explanation) {
	e.is(BeyondTip, "no such row in the bucket: the stream's last row is %s", f.Tip)
	c := f.Chain
	if c == nil {
		return
	}
	switch {
	case f.Epoch == f.Tip.Epoch && f.Seq < c.NextSeq:
		e.next("nothing: the chain is absorbed up to seq %d, so this seq is another stream's", c.NextSeq-1)
	case c.Closed:
		e.next("nothing: the chain is closed and accepts no more rows")
	case f.Now.Before(c.LeaseEnd):
		e.next("if it was acknowledged with ack=local, it is on the disk of owner %s (%s) until published: read it there with GET /v1/streams/STREAM/rows", c.Owner, firstText(c.Address, "no address"))
	default:
		e.next("no writer is running (the lease ended %s): a row acknowledged with ack=local is on the disk of owner %s, and is published when a writer starts on that directory", relative(f.Now, c.LeaseEnd), c.Owner)
	}
}

// givenUpIs says who gave a row up.
func (f *RowFacts) givenUpIs(e *Explanation) {
	byStream := f.pos().Less(f.Own)
	switch {
	case byStream && f.Deleted:
		e.is(IsDeleted, "the stream was deleted (strandline rm); readers skip it")
	case byStream && f.topic.name != "":
		f.partitionRowIs(e)
	case byStream:
		e.is(IsTrimmed, "deleted by a trim of its stream or a retention rule (live from %s); readers skip it", f.Own)
	default:
		e.is(IsTrimmed, "deleted by retention: its chain's watermark is %d; readers skip it", f.Chain.Watermark)
	}
	debt := f.Teardown
	if !byStream {
		debt = f.Reclaim
	}
	switch {
	case f.Ref == nil && len(f.Remains) > 0:
	case f.Ref == nil:
		e.next("nothing: no ref to it remains")
	case debt != nil:
		e.next("%s removes its ref to %s: %s", debt.Duty, f.Ref.Key, debt.when(f.Now))
	default:
		e.next("%s is still referenced, because it also holds live rows or the ref is about to be removed", f.Ref.Key)
	}
	if f.Object != nil {
		f.Object.reapNext(e)
	}
	f.remainsNext(e)
}

// unservedIs: no ref covers the position, though it is live.
func (f *RowFacts) unservedIs(e *Explanation) {
	if f.NextGiven {
		e.is(NoRow, "no ref in its epoch covers or follows it")
		e.why("the stream's next rows were in a newer epoch and have expired")
		e.next("nothing, if the stream's rows in this epoch end before it: seqs are shared by a shard's streams, and this one is another stream's")
		return
	}
	if f.Next != nil && f.NextAfter.Less(f.pos()) {
		e.is(NoRow, "the stream has no row there: the next is %d.%d", f.Next.Epoch, f.Next.First)
		if f.NextAfter.Seq > 0 {
			e.why("the row before is %s", f.NextAfter)
		}
		e.next("nothing: seqs are shared by a shard's streams, and this one is another stream's")
		return
	}
	e.is(IsMissing, "no ref covers it, and the stream's refs have a gap there")
	e.next("run strandline fsck to list the affected rows, then run strandline rebuild (see docs/recovery.md)")
}

// servedIs: a ref covers the position.
func (f *RowFacts) servedIs(e *Explanation) {
	r := f.Ref
	e.why("%s %s serves rows %d to %d of the stream, %s", r.Kind, r.Key, r.First, r.Last, printable.Count(r.Rows, "row"))
	if !f.objectServes(e) {
		return
	}
	c := f.Chunk
	e.why("in %s, in the chunk at byte %s, %s bytes stored (%s), %s raw, rows %d to %d", c.Bucket, humanize.Comma(c.Offset), humanize.Comma(c.Stored), c.Codec, humanize.Comma(c.Raw), c.First, c.Last)
	switch {
	case f.Read == nil && f.Dense:
		e.is(IsLive, "served by %s %s", r.Kind, r.Key)
	case f.Read == nil:
		e.is(IsLive, "if it is a row of this stream (check with --read): its %s %s serves %s in seqs %d to %d", r.Kind, r.Key, printable.Count(r.Rows, "row"), r.First, r.Last)
	case f.Read.Unread:
		e.is(IsUnreadable, "the bytes of its chunk could not be read")
		e.why("%s", f.Read.Broken)
		f.Object.unreadNext(e)
		return
	case f.Read.Broken != "":
		e.is(IsDamaged, "no bucket has a valid copy of its chunk")
		e.why("%s", f.Read.Broken)
		e.next("restore %s from a replica or backup; strandline fsck --deep lists the affected rows", r.Key)
		e.next("if there is no backup: strandline accept-loss %s %q marks them as lost", r.Key, f.Stream)
		return
	case f.Read.Replaced != nil:
		g := f.Read.Replaced
		e.is(IsReplaced, "it was replaced by a later record of its key in a compacted topic, was an expired tombstone, belonged to an aborted transaction, was erased long ago, or had no record when its topic was imported; readers skip it")
		e.why("the chunk records %s cleaned rows in seqs %d to %d", humanize.Comma(int64(g.Rows)), g.First, g.Last)
		if g.Rows <= uint64(g.Last-g.First) && g.First < f.Seq && f.Seq < g.Last {
			e.why("other streams have the remaining seqs of that range, which may include this one")
		}
	case !f.Read.Found:
		e.is(NoRow, "the stream has no row there: the chunk was read, and the seq is another stream's")
	default:
		e.is(IsLive, "read and verified from %s", f.Read.Bucket)
		e.why("its time is %s, its payload %s bytes%s; the whole chunk of %s decodes", f.Read.Time.Format("2006-01-02T15:04:05.000Z07:00"), humanize.Comma(int64(f.Read.Payload)), f.txnText(), printable.Count(f.Read.Rows, "row"))
	}
	f.objectNext(e)
}

func (f *RowFacts) txnText() string {
	if f.Read.Txn == "" || f.transactions != nil {
		return ""
	}
	return fmt.Sprintf(", transaction %q", f.Read.Txn)
}

// objectServes says whether the object is there and covers the row; if not, what is wrong.
func (f *RowFacts) objectServes(e *Explanation) bool {
	switch {
	case f.Object == nil || !f.Object.exists():
		e.is(IsMissing, "a ref points to %s, but no bucket has that object", f.Ref.Key)
	case !f.Object.sound() && f.Object.unread():
		e.is(IsUnreadable, "%s serves it, and its bytes could not be read", f.Ref.Key)
		f.Object.places(e)
		f.Object.unreadNext(e)
	case !f.Object.sound():
		e.is(IsDamaged, "%s holds it, but is corrupt", f.Ref.Key)
		f.Object.places(e)
	case f.Chunk == nil:
		e.is(NoRow, "no chunk of %s holds the seq: it is another stream's", f.Ref.Key)
		for _, r := range f.Object.Refs {
			if r.Trouble != "" && r.Stream == f.Stream {
				e.is(IsDamaged, "%s does not cover its ref: %s", f.Ref.Key, r.text())
			}
		}
	default:
		return true
	}
	if e.Situation.Bad() {
		e.next("run strandline explain %s for the next step", f.Ref.Key)
	}
	return false
}

// objectNext is what happens to the object next, in the words of its own explanation.
func (f *RowFacts) objectNext(e *Explanation) {
	of, err := explainKey(f.Object)
	if err != nil {
		return
	}
	e.why("its object (%s): %s", of.Situation.label(), of.Summary)
	e.Next = append(e.Next, of.Next...)
}
