package footercache

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/maphash"
	"io"
	"strings"
	"sync"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Wrap returns stores that use the cache, each with cfg. The caller still closes the originals.
func (c *Cache) Wrap(classes objstore.Classes, cfg objstore.Config) (objstore.Classes, error) {
	wrapped := objstore.Classes{}
	for class, set := range classes {
		for _, inner := range set {
			d := &driver{Driver: inner.CountedDriver(), inner: inner, cache: c, seed: maphash.MakeSeed(), entries: map[uint64]entry{}}
			store, err := objstore.New(d, cfg)
			if err != nil {
				return nil, err
			}
			wrapped[class] = append(wrapped[class], store)
		}
	}
	return wrapped, nil
}

// driver caches the footers of one bucket.
type driver struct {
	objstore.Driver
	inner *objstore.Store
	cache *Cache
	seed  maphash.Seed

	mu      sync.Mutex
	entries map[uint64]entry // by the hash of the key, to save memory
	listing int              // how many listings of the whole bucket have begun
}

// entry locates an object's size, last bytes and ETag, which are stored in that order.
type entry struct {
	extent
	version  uint64
	listedIn int // the listing that showed this version, or 0
}

const sizeBytes = 8

func hasFooter(key string) bool {
	return strings.HasPrefix(key, segment.SegPrefix) || strings.HasPrefix(key, segment.ObjPrefix) || strings.HasPrefix(key, segment.PackPrefix)
}

func (d *driver) version(key, etag string, size int64) uint64 {
	return maphash.Comparable(d.seed, struct {
		key, etag string
		size      int64
	}{key, etag, size})
}

// Capabilities includes what a later check of the original store rules out.
func (d *driver) Capabilities() objstore.Capabilities { return d.inner.Capabilities() }

func (d *driver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	d.take(key)
	info, err := d.Driver.Put(ctx, key, body, size, opts)
	sent, rereadable := body.(io.ReaderAt)
	if err != nil || !rereadable || !hasFooter(key) {
		return info, err
	}
	tail := make([]byte, min(size, segment.TailBytes))
	if n, _ := sent.ReadAt(tail, size-int64(len(tail))); n == len(tail) {
		d.remember(key, info.ETag, size, tail)
	}
	return info, nil
}

func (d *driver) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	for _, key := range keys {
		d.take(key)
	}
	return d.Driver.Delete(ctx, keys)
}

func (d *driver) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, startAfter, token, limit)
	if err != nil || prefix != "" {
		return page, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if token == "" {
		d.listing++
	}
	for _, o := range page.Objects {
		hash := maphash.String(d.seed, o.Key)
		if e, found := d.entries[hash]; found && e.version == d.version(o.Key, o.ETag, o.Size) {
			e.listedIn = d.listing
			d.entries[hash] = e
		}
	}
	return page, nil
}

func (d *driver) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	readsFooter := r == objstore.Suffix(segment.TailBytes) && ifMatch == "" && hasFooter(key)
	if !readsFooter {
		return d.Driver.Get(ctx, key, r, ifMatch)
	}
	if tail, info, ok := d.recall(key); ok {
		return io.NopCloser(bytes.NewReader(tail)), info, nil
	}
	body, info, err := d.Driver.Get(ctx, key, r, ifMatch)
	if err != nil {
		return nil, info, err
	}
	return &recorder{ReadCloser: body, done: func(tail []byte) { d.remember(key, info.ETag, info.Size, tail) }}, info, nil
}

// remember ignores a response that was cut short or has the wrong range.
func (d *driver) remember(key, etag string, size int64, tail []byte) {
	if etag == "" || int64(len(tail)) != min(size, segment.TailBytes) {
		return
	}
	data := binary.BigEndian.AppendUint64(make([]byte, 0, sizeBytes+len(tail)+len(etag)), uint64(size))
	at, ok := d.cache.write(append(append(data, tail...), etag...))
	if !ok {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries[maphash.String(d.seed, key)] = entry{extent: at, version: d.version(key, etag, size)}
}

// take returns a key's entry if the latest listing showed it. It then needs another listing.
func (d *driver) take(key string) (_ entry, ok bool) {
	hash := maphash.String(d.seed, key)
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entries[hash]
	if e.listedIn == 0 || e.listedIn != d.listing {
		return entry{}, false
	}
	e.listedIn = 0
	d.entries[hash] = e
	return e, true
}

func (d *driver) recall(key string) (tail []byte, info objstore.Info, ok bool) {
	e, ok := d.take(key)
	if !ok {
		return nil, info, false
	}
	data, ok := d.cache.read(e.extent)
	if !ok {
		return nil, info, false
	}
	size := int64(binary.BigEndian.Uint64(data))
	end := sizeBytes + min(size, segment.TailBytes)
	info = objstore.Info{Key: key, Size: size, ETag: string(data[end:])}
	return data[sizeBytes:end], info, e.version == d.version(key, info.ETag, size) // two keys can share a hash
}

// recorder passes the bytes that were read to done when it is closed.
type recorder struct {
	io.ReadCloser
	seen []byte
	done func([]byte)
}

func (r *recorder) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.seen = append(r.seen, p[:n]...)
	return n, err
}

func (r *recorder) Close() error {
	r.done(r.seen)
	return r.ReadCloser.Close()
}
