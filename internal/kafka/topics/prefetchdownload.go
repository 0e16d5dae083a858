package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// downloadObjects keeps a download to a few rounds of GETs, because new consumers wait for its end.
const downloadObjects = 96

// sharedDownload reads the next chunks of several prefetches in one log.
type sharedDownload struct {
	*Service
	log       broker.Log
	streams   []*sharedStream // the one that has waited longest is first
	bytes     int64           // reserved
	allowance int64           // of each replay
	planRefs  int             // each stream's even share
	sharers   []*prefetch     // one of each replay that reads the oldest objects

	// These are from before its plans.
	lease broker.ReadLease
	mark  forgetMark
	disk  segment.Pos // see diskStart
}

// downloadShare is the bytes that one replay has space for, and those that it gets.
type downloadShare struct {
	free, taken int64
	starved     bool // it has no chunks
}

// sharedStream is one prefetch of a download.
type sharedStream struct {
	*prefetchPlan
	of      *prefetch
	key     prefetchKey // when the download began
	share   *downloadShare
	isNew   bool
	starved bool // it has no chunks

	leased segment.Pos // of a new prefetch
	taken  int         // how many of the planned refs are downloaded
	chunks []prefetchedChunk
	failed bool // it did not get all that it took
}

// sharedRef is a planned ref.
type sharedRef struct {
	*catalog.Ref
	of    *sharedStream
	index int
}

// sharedObject is the planned refs in one object.
type sharedObject struct {
	first segment.Pos
	refs  []sharedRef
}

func (r sharedRef) bytes() int64 { return frameBytes(r.Ref) + chunkBytes }

// frameBytes returns the memory of a downloaded ref.
func frameBytes(r *catalog.Ref) int64 {
	if r.Codec == segment.CodecZstd && records.StaysCompressed(r.Stored, r.Raw) {
		return r.Stored
	}
	if r.Codec == segment.CodecPacked || r.Codec == segment.CodecSparse {
		return r.Stored
	}
	return r.Raw
}

func (d *sharedDownload) run(ctx context.Context) (err error) {
	defer confinePanic(&err)
	if d.bytes == 0 {
		return broker.ErrBusy
	}
	if err := d.running.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d.broker.Delays().ForBoth(readTime))
	defer cancel()
	defer context.AfterFunc(d.running, cancel)()
	release, err := d.broker.AdmitReadFor(ctx, nil)
	if wakeup.Yield(ctx); err != nil {
		return err
	}
	defer release()
	if err := d.seek(ctx); err != nil {
		return err
	}
	if err := d.plan(ctx); err != nil {
		return err
	}
	d.split(ctx)
	d.read(ctx, d.choose())
	return nil
}

// read gives each stream its chunks up to the first that cannot be read.
func (d *sharedDownload) read(ctx context.Context, chosen []sharedRef) {
	refs := make([]*catalog.Ref, len(chosen))
	for i, r := range chosen {
		refs[i] = r.Ref
	}
	decoders := make([]records.Decoder, len(refs))
	frames, _ := d.broker.Parts().Reader.WatchedFrames(ctx, refs, records.Watcher{WholeSparse: true, Decoders: decoders})
	for i, r := range chosen {
		downloaded := len(frames[i]) > 0 || decoders[i] != nil
		if s := r.of; len(s.chunks) == r.index && downloaded && !r.LastPos().Less(s.next) {
			s.addChunk(r, frames[i], decoders[i])
		}
	}
	for _, s := range d.streams {
		if s.planned, s.lastUsed = slices.Delete(s.planned, 0, s.taken), s.taken; len(s.chunks) < s.taken {
			s.failed = true
		}
	}
}

func (s *sharedStream) addChunk(r sharedRef, frames []byte, decode records.Decoder) {
	c := prefetchedChunk{from: segment.Later(s.next, r.FirstPos()), frames: frames, bytes: r.bytes(), object: r.Key, decode: decode, raw: r.Raw}
	if s.rowsInRef > 0 {
		if decode != nil {
			frames, _ = decode(nil) // the fetch gets the same error
		}
		c.from.Seq = max(c.from.Seq, seqOfOffset(frames, s.key.offset))
	}
	s.chunks = append(slices.Grow(s.chunks, s.taken-r.index), c)
	s.next, s.rowsInRef = r.LastPos().Next(), 0
}

// choose takes the oldest objects, so that partitions at different places come together. If that
// leaves out a consumer, or the partition whose turn it is, it also takes some from where that one is.
func (d *sharedDownload) choose() []sharedRef {
	objects := d.objects()
	chosen, used := d.take(objects, d.bytes-d.bytes/4, downloadObjects)
	seen := map[*downloadShare]bool{}
	for _, s := range d.streams {
		if s.taken > 0 && !seen[s.share] {
			seen[s.share], d.sharers = true, append(d.sharers, s.of)
		}
	}
	waiting := d.leftOut()
	if waiting == nil {
		return chosen
	}
	objects = objects[slices.IndexFunc(objects, func(o *sharedObject) bool { return o.refs[0].Key == waiting.planned[0].Key }):]
	for _, o := range objects {
		o.refs = slices.DeleteFunc(o.refs, func(r sharedRef) bool { return r.of.taken > 0 })
	}
	ahead, _ := d.take(objects, d.bytes/4, used/4+1)
	return append(chosen, ahead...)
}

// leftOut returns a stream of a starved consumer that gets nothing. Otherwise it returns the stream
// whose turn it is, if that is starved and gets nothing while others of its consumer do.
func (d *sharedDownload) leftOut() *sharedStream {
	var turn *sharedStream
	for _, s := range d.streams {
		switch {
		case len(s.planned) == 0:
		case s.share.starved && s.share.taken == 0:
			return s
		case turn == nil && s.share.taken > 0:
			turn = s
		}
	}
	if turn == nil || !turn.starved || turn.taken > 0 {
		return nil
	}
	return turn
}

// objects returns the oldest first.
func (d *sharedDownload) objects() (objects []*sharedObject) {
	byKey := map[string]*sharedObject{}
	for _, s := range d.streams {
		for i := range s.planned {
			r := &s.planned[i]
			o := byKey[r.Key]
			if o == nil {
				o = &sharedObject{first: r.FirstPos()}
				byKey[r.Key], objects = o, append(objects, o)
			}
			if o.refs = append(o.refs, sharedRef{r, s, i}); r.FirstPos().Less(o.first) {
				o.first = r.FirstPos()
			}
		}
	}
	slices.SortFunc(objects, func(a, b *sharedObject) int { return a.first.Compare(b.first) })
	return objects
}

// take skips no ref of a partition, and its first ref may exceed maxBytes. It stops after the object
// in which a plan or an allowance ends, because the next objects would have to be read again.
func (d *sharedDownload) take(objects []*sharedObject, maxBytes int64, maxObjects int) (taken []sharedRef, used int) {
	for _, o := range objects {
		slices.SortFunc(o.refs, func(a, b sharedRef) int { return cmp.Compare(a.Offset, b.Offset) })
		before, bytesBefore, isLast := len(taken), maxBytes, false
		for _, r := range o.refs {
			s, share := r.of, r.of.share
			hadItsTurn := r.Kind == catalog.RefStream && bytesBefore-maxBytes >= d.streamBytes()
			if r.index != s.taken || r.Chunks != 1 || hadItsTurn || share.taken > share.free*5/4 {
				continue
			}
			if maxBytes -= r.bytes(); maxBytes < 0 && len(taken) > 0 {
				return taken, used
			}
			taken, s.taken, share.taken = append(taken, r), s.taken+1, share.taken+r.bytes()
			needsPlan := !s.complete && s.taken == len(s.planned) && r.Kind != catalog.RefStream
			isLast = isLast || needsPlan || share.taken >= share.free
		}
		if len(taken) > before {
			used++
		}
		if isLast || used == maxObjects {
			break
		}
	}
	return taken, used
}
