package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// isDamage reports whether bytes were read in full and are invalid. Any other failed read
// ends the rebuild.
func isDamage(err error) bool {
	return segment.IsStructural(err) || errors.Is(err, objstore.ErrCorrupt)
}

func (r *run) list(ctx context.Context) error {
	for _, b := range r.buckets {
		unseen := make(map[string]bool, len(b.omitted))
		for _, key := range b.omitted {
			unseen[key] = true
		}
		for info, err := range b.List(ctx, "", "") {
			if err != nil {
				return fmt.Errorf("list %s: %w", b.Name(), err)
			}
			delete(unseen, info.Key)
			r.addListed(b, &info)
		}
		if err := r.addOmitted(ctx, b, slices.Sorted(maps.Keys(unseen))); err != nil {
			return err
		}
	}
	return r.findRestoreMarks(ctx)
}

func (r *run) addListed(b *bucket, info *objstore.Info) {
	r.fromBackup = r.fromBackup || info.Key == RestoreKey
	r.lostTrims = r.lostTrims || info.Key == LostTrimsKey
	r.hasLaterErasures = r.hasLaterErasures || info.Key == ErasuresKey
	if k, err := segment.ParseKey(info.Key); err == nil {
		r.addKey(b, k, info)
		r.report.Objects++
		r.progress("Listing objects", r.report.Objects, 0)
	}
}

func (r *run) addKey(b *bucket, k segment.Key, info *objstore.Info) {
	var kind catalog.RefKind
	switch k.Kind {
	case segment.KeyTopology, segment.KeyTrim, segment.KeyHead, segment.KeyJournal:
		r.records = append(r.records, &record{Key: k, name: info.Key, bucket: b})
		return
	case segment.KeyMirror:
		r.mirrorKeys = append(r.mirrorKeys, info.Key)
		return
	case segment.KeySlot:
		kind = catalog.RefSlot
	case segment.KeyStream:
		kind = catalog.RefStream
	case segment.KeyPack:
		kind = catalog.RefPack
	default:
		return
	}
	o := r.objects[info.Key]
	if o == nil {
		o = &object{key: info.Key, kind: kind, revision: int32(k.Revision), class: b.class, size: info.Size}
		r.objects[o.key] = o
	} else if o.size != info.Size {
		r.damaged(o.key, fmt.Sprintf("the copies in %s and %s differ; the first valid one is used", o.copies[0].Name(), b.Name()))
	}
	o.copies = append(o.copies, b.Store)
	if kind == catalog.RefSlot {
		c := r.chain(k.Chain)
		o.revision, c.slots[k.ID], c.class = -1, o, b.class
	}
}

func (r *run) readFooters(ctx context.Context) error {
	keys, done := slices.Sorted(maps.Keys(r.objects)), 0
	return each(ctx, r.Concurrency, keys, func(ctx context.Context, key string) error {
		o := r.objects[key]
		err := r.readObject(ctx, o)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.vanished = r.vanished || o.absent
		done++
		r.progress("Reading objects", done, len(keys))
		return err
	})
}

// tail is an object's footer and its last bytes.
type tail struct {
	*segment.Footer
	bytes []byte
	size  int64
}

// stored returns the bytes of a chunk if the tail includes them.
func (t *tail) stored(c *segment.Chunk) []byte {
	if at := c.Offset - (t.size - int64(len(t.bytes))); at >= 0 {
		return t.bytes[at : at+c.Stored]
	}
	return nil
}

func (t *tail) corrupt(c *segment.Chunk) bool {
	b := t.stored(c)
	return b != nil && xxhash.Sum64(b) != c.Sum
}

func (r *run) readFooter(ctx context.Context, store *objstore.Store, o objread.Object) (objread.Tail, error) {
	if r.FetchTail != nil {
		return r.FetchTail(ctx, store, o)
	}
	return objread.Footer(ctx, store, o)
}

// readTail returns a tail together with an error if only some of its chunks are corrupt.
func (r *run) readTail(ctx context.Context, store *objstore.Store, key string, k segment.Key) (*tail, error) {
	read, err := r.readFooter(ctx, store, objread.Object{Key: key, Identity: objread.StoredAt(k)})
	if err != nil {
		return nil, err
	}
	t := tail{Footer: read.Footer, bytes: read.Bytes, size: read.Info.Size}
	for i := range t.Chunks {
		if c := &t.Chunks[i]; t.corrupt(c) {
			return &t, &segment.CorruptionError{Offset: c.Offset, Reason: "a chunk does not match its checksum"}
		}
	}
	return &t, nil
}

// readObject reads the first valid copy. Damage counts only if a second read confirms it.
func (r *run) readObject(ctx context.Context, o *object) error {
	k, err := segment.ParseKey(o.key)
	if err != nil {
		return err
	}
	var best *tail
	chosen := 0
	err = objread.Any(ctx, o.copies, func(store *objstore.Store) error {
		var t *tail
		err := objread.Confirm(func() (err error) {
			t, err = r.readTail(ctx, store, o.key, k)
			return err
		})
		if objread.StateOf(err) == objread.Unreachable {
			// No catalog identifies the slot, so only the order of the buckets decides between valid copies.
			return objread.Abort(err)
		}
		if objread.IsDamaged(err) {
			r.damaged(o.key, fmt.Sprintf("in %s: %s", store.Name(), causeOf(err)))
		}
		if better := best == nil || err == nil; t != nil && better {
			best, chosen = t, slices.Index(o.copies, store)
		}
		return err
	})
	if objread.StateOf(err) == objread.Unreachable {
		return fmt.Errorf("read %s: %w", o.key, err)
	}
	o.absent = objread.StateOf(err) == objread.Missing
	o.corrupt = best == nil && !o.absent
	if best != nil {
		o.copies[0], o.copies[chosen] = o.copies[chosen], o.copies[0]
		r.addFooter(o, k, best)
	}
	return nil
}

func (r *run) addFooter(o *object, k segment.Key, t *tail) {
	o.size, o.created, o.slot, o.generation = t.size, t.Created, t.Slot, t.Chunks[0].Generation
	o.byRebuild = t.Slot != nil && t.Slot.Closed && t.Writer == fenceWriter
	chunks := t.Chunks
	for len(chunks) > 0 && chunks[0].Stream == "" {
		chunks = chunks[1:]
	}
	o.pieces = make([]piece, len(chunks))
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range chunks {
		c, p := &chunks[i], &o.pieces[i]
		*p = piece{
			Tally: c.Tally(), track: r.track(c.Stream, segment.Chain{Epoch: c.Epoch, Shard: c.Shard}), object: o,
			offset: c.Offset, stored: c.Stored, raw: c.Raw, sent: c.SentBytes, sum: c.Sum, crc: c.CRC, codec: c.Codec, corrupt: t.corrupt(c),
		}
		if live := p.track.live(); c.First < live && live <= c.Last && t.stored(c) != nil {
			if rest, err := p.rowsFrom(live, t.stored(c)); err == nil {
				p.deadRows, r.cuts[cut{p, live}] = p.Rows-rest.Rows, rest
			}
		}
		if o.slot == nil { // a slot counts once it is known to be part of its chain
			chain := p.track.chain
			p.track.pieces = append(p.track.pieces, p)
			if chain.highestSeq = max(chain.highestSeq, c.Last); k.LastID < catalog.CleanedPackIDs {
				chain.packedSlot = max(chain.packedSlot, k.LastID)
			}
		}
	}
}
