package footercache

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
)

// Versions caches footers for a caller that knows each object's ETag. It keeps no chunks, so an
// object takes a few hundred bytes instead of 64 KiB. It is safe for concurrent use.
type Versions struct {
	cache *Cache

	mu      sync.Mutex
	footers map[versionID]extent
}

// versionID is a hash of a bucket, key, ETag and size.
type versionID [16]byte

// Versions returns an empty set of footers in the cache's file.
func (c *Cache) Versions() *Versions { return &Versions{cache: c, footers: map[versionID]extent{}} }

// Footer is objread.Footer for the version that listed describes. It caches no damage, so a read
// that confirms damage reaches the bucket.
func (v *Versions) Footer(ctx context.Context, store *objstore.Store, o objread.Object, listed objstore.Info) (objread.Tail, error) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", store.Name(), o.Key, listed.ETag, listed.Size))
	id := versionID(sum[:])
	if tail, ok := v.recall(ctx, id, listed); ok {
		return tail, o.Identity.Check(tail.Footer)
	}
	tail, err := objread.Footer(ctx, store, o)
	isListed := listed.ETag != "" && tail.Info.ETag == listed.ETag
	if err == nil && isListed {
		v.remember(id, &tail)
	}
	return tail, err
}

func (v *Versions) recall(ctx context.Context, id versionID, listed objstore.Info) (_ objread.Tail, ok bool) {
	v.mu.Lock()
	at, ok := v.footers[id]
	v.mu.Unlock()
	if !ok {
		return objread.Tail{}, false
	}
	data, ok := v.cache.read(at)
	if !ok {
		return objread.Tail{}, false
	}
	tail, err := objread.Footer(ctx, cachedTail{data, listed}, objread.Object{Key: listed.Key, TailBytes: int64(len(data))})
	return tail, err == nil
}

// cachedTail is an objread.Store that has only the end of one object.
type cachedTail struct {
	data []byte
	info objstore.Info
}

func (c cachedTail) ReadSuffix(context.Context, string, int64) ([]byte, objstore.Info, error) {
	return c.data, c.info, nil
}

func (v *Versions) remember(id versionID, tail *objread.Tail) {
	tailOffset := tail.Info.Size - int64(len(tail.Bytes))
	var chunksEnd int64 // in tail.Bytes
	for i := range tail.Footer.Chunks {
		c := &tail.Footer.Chunks[i]
		start := c.Offset - tailOffset
		if start >= 0 && xxhash.Sum64(tail.Bytes[start:start+c.Stored]) != c.Sum {
			return
		}
		chunksEnd = max(chunksEnd, start+c.Stored)
	}
	at, ok := v.cache.write(tail.Bytes[chunksEnd:])
	if !ok {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.footers[id] = at
}
