package topics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// maxSharedChunk is the size above which a chunk is worth a GET of its own.
	maxSharedChunk = 512 << 10
	// chunkBytes and refBytes are the memory of a chunk without its contents, and of a planned ref.
	chunkBytes, refBytes = 64, 384
	// firstPlanRefs sizes a partition's first plan. Later ones follow what it has used.
	firstPlanRefs = 32
	plansAtOnce   = 4
)

// sharedDownload reads the next rows of several partitions of one shard.
type sharedDownload struct {
	*Service
	streams []*sharedStream // in the order of their turns
	bytes   int64           // reserved
}

// sharedStream is one partition of a download.
type sharedStream struct {
	prefetch
	key     prefetchKey
	planned []catalog.Ref
	more    bool // the plan was cut short by its limit
	taken   int  // how many of the refs are downloaded
}

// sharedRef is a planned ref.
type sharedRef struct {
	*catalog.Ref
	of     *sharedStream
	index  int
	object segment.Pos // the first planned position in its object
}

func (r sharedRef) bytes() int64 { return frameBytes(r.Ref) + chunkBytes }

func frameBytes(r *catalog.Ref) int64 {
	if r.Codec == segment.CodecPacked {
		return r.Stored
	}
	return r.Raw
}

func (d *sharedDownload) run(ctx context.Context, done chan<- struct{}) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	defer context.AfterFunc(d.running, cancel)()
	err := d.read(ctx)
	for _, s := range d.streams {
		s.alone = len(s.chunks) == 0 && (s.alone || err != nil || s.taken > 0)
		d.prefetches.put(s.key, &s.prefetch)
	}
	d.prefetches.release(d.bytes)
	close(done)
	d.detached.announceFinish()
}

func (d *sharedDownload) read(ctx context.Context) (err error) {
	defer confinePanic(&err)
	release, err := d.broker.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := d.planAll(ctx); err != nil {
		return err
	}
	if sharers := slices.DeleteFunc(slices.Clone(d.streams), func(s *sharedStream) bool { return s.alone }); len(sharers) == 1 {
		sharers[0].alone = true // an open read serves it better
		return nil
	}
	chosen := d.choose()
	refs := make([]*catalog.Ref, len(chosen))
	for i, r := range chosen {
		refs[i] = r.Ref
	}
	frames, _ := d.broker.Parts().Reader.RefFrames(ctx, refs) // a partitionRead reports the refs without frames
	for i, r := range chosen {
		if s := r.of; len(s.chunks) == r.index && len(frames[i]) > 0 && !r.LastPos().Less(s.pos) {
			from := slices.MaxFunc([]segment.Pos{s.pos, r.FirstPos()}, segment.Pos.Compare)
			s.chunks, s.refs = append(s.chunks, prefetchedChunk{from, frames[i], r.bytes(), r.Key}), s.taken+s.taken/2+2
		}
	}
	return nil
}

// planAll leaves the partitions that it has no time for to the next download.
func (d *sharedDownload) planAll(ctx context.Context) error {
	var g errgroup.Group
	g.SetLimit(plansAtOnce)
	began, most := time.Now(), max(int(d.bytes)/refBytes/len(d.streams), 2)
	for i := 0; i < len(d.streams) && time.Since(began) < readTime/3; i++ {
		g.Go(func() (err error) {
			defer confinePanic(&err)
			s := d.streams[i]
			d.plan(ctx, s, min(cmp.Or(s.refs, firstPlanRefs), most))
			s.alone = len(s.planned) == 0
			return nil
		})
	}
	return g.Wait()
}

// plan finds a partition's next refs, as far as they are small, live and in one epoch.
func (d *sharedDownload) plan(ctx context.Context, s *sharedStream, limit int) {
	v, err := s.key.open.view(ctx)
	if err != nil || s.key.open.closed.Load() || !d.wantsDownload(ctx, s.key, &v) {
		return
	}
	if s.pos == (segment.Pos{}) && s.key.offset > 0 { // unlike a seek, this does not read the row to check its offset
		if s.pos, _, err = v.CountBack(ctx, segment.Pos{}, v.end.Next-s.key.offset); err != nil {
			return
		}
	}
	s.lease, s.mark = d.broker.NewReadLease(), d.forgetMark()
	p, err := d.broker.Catalog().Plan(ctx, catalog.PlanRequest{Stream: v.stream, From: s.pos, Limit: limit})
	disk, stopped := diskStart(ctx, s.key.open.log)
	if err != nil || stopped != nil || len(p.Refs) == 0 {
		return
	}
	epoch := p.Refs[0].Epoch
	if live := p.LiveIn(epoch); s.pos.Less(live) {
		s.pos = live
	}
	n := slices.IndexFunc(p.Refs, func(r catalog.Ref) bool {
		return r.Kind != catalog.RefSlot && r.Kind != catalog.RefPack || r.Chunks != 1 || frameBytes(&r) > maxSharedChunk ||
			r.Epoch != epoch || v.end.Last.Less(r.FirstPos()) || !r.FirstPos().Less(disk)
	})
	if s.planned, s.more = p.Refs, p.More; n >= 0 {
		s.planned, s.more = p.Refs[:n], false
	}
}

// choose takes the oldest objects, so that partitions at different places come together. If that
// leaves out the partition whose turn it is, it also takes some from where that one is.
func (d *sharedDownload) choose() []sharedRef {
	refs := d.inObjectOrder()
	chosen, objects := takeRefs(refs, d.bytes-d.bytes/4, len(refs))
	if i := slices.IndexFunc(d.streams, func(s *sharedStream) bool { return len(s.planned) > 0 }); i >= 0 && d.streams[i].taken == 0 {
		refs = slices.DeleteFunc(refs, func(r sharedRef) bool { return r.of.taken > 0 })
		start := slices.IndexFunc(refs, func(r sharedRef) bool { return r.Key == d.streams[i].planned[0].Key })
		ahead, _ := takeRefs(refs[start:], d.bytes/4, objects/4+1)
		chosen = append(chosen, ahead...)
	}
	return chosen
}

func (d *sharedDownload) inObjectOrder() (refs []sharedRef) {
	objects := map[string]segment.Pos{}
	for _, s := range d.streams {
		for i := range s.planned {
			r := &s.planned[i]
			if first, ok := objects[r.Key]; !ok || r.FirstPos().Less(first) {
				objects[r.Key] = r.FirstPos()
			}
			refs = append(refs, sharedRef{Ref: r, of: s, index: i})
		}
	}
	for i := range refs {
		refs[i].object = objects[refs[i].Key]
	}
	slices.SortFunc(refs, func(a, b sharedRef) int {
		return cmp.Or(cmp.Compare(a.object.Epoch, b.object.Epoch), cmp.Compare(a.object.Seq, b.object.Seq), cmp.Compare(a.Offset, b.Offset))
	})
	return refs
}

// takeRefs takes at least one ref, and skips none of a partition. It stops after the object in which
// a partition's plan ends, because that partition would have to read the next objects again.
func takeRefs(refs []sharedRef, maxBytes int64, maxObjects int) (taken []sharedRef, objects int) {
	for _, r := range refs {
		if r.index != r.of.taken {
			continue
		}
		if len(taken) == 0 || taken[len(taken)-1].Key != r.Key {
			objects++
		}
		if maxBytes -= r.bytes(); len(taken) > 0 && (maxBytes < 0 || objects > maxObjects) {
			break
		}
		if taken, r.of.taken = append(taken, r), r.index+1; r.of.more && r.of.taken == len(r.of.planned) {
			maxObjects = objects
		}
	}
	return taken, objects
}
