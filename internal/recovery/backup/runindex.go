package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/recovery/snapshot"
)

// A copy can be neither deleted nor replaced. So a further copy of one version gets a suffix on its ETag, and with that another key.
const (
	againSuffix   = "+again"   // the first copy is damaged
	corruptSuffix = "+corrupt" // the source's bytes were corrupt, and a repair may keep the ETag
)

// unusableSize marks a key that holds other bytes.
const unusableSize = -1

// copyID is the hash of a key in the destination, which takes less memory.
type copyID [16]byte

func copyIDOf(key string) copyID {
	sum := sha256.Sum256([]byte(key))
	return copyID(sum[:])
}

// copyIndex has the sizes of the copies that a runner relies on. It is safe for concurrent use.
type copyIndex struct {
	mu    sync.Mutex
	sizes map[copyID]int64
}

func (x *copyIndex) set(key string, size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sizes[copyIDOf(key)] = size
}

// reset leaves only the copies of a manifest.
func (x *copyIndex) reset(objects []snapshot.Object) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sizes = make(map[copyID]int64, len(objects))
	for _, o := range objects {
		x.sizes[copyIDOf(DataKey(o))] = o.Size
		for strings.HasSuffix(o.ETag, againSuffix) {
			o.ETag = strings.TrimSuffix(o.ETag, againSuffix)
			x.sizes[copyIDOf(DataKey(o))] = unusableSize
		}
	}
}

// locate returns an object as a manifest must name it, and whether that copy exists.
func (x *copyIndex) locate(o snapshot.Object) (_ snapshot.Object, stored bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for {
		size, taken := x.sizes[copyIDOf(DataKey(o))]
		if !taken || size == o.Size {
			return o, taken
		}
		o.ETag += againSuffix
	}
}

func (x *copyIndex) has(o snapshot.Object) bool {
	_, stored := x.locate(o)
	return stored
}

// listCopies compares the index with the destination, while no copy is in flight. It ignores the copies
// of older snapshots, so that memory does not grow with them.
func (r *Runner) listCopies(ctx context.Context, s *snapshot.Snapshot) error {
	if r.listed {
		return nil
	}
	wanted := make(map[copyID]bool, len(s.Objects))
	for _, o := range s.Objects {
		wanted[copyIDOf(DataKey(o))] = true
	}
	found := map[copyID]int64{}
	for id, size := range r.copies.sizes {
		wanted[id] = size != unusableSize
		if size == unusableSize {
			found[id] = size
		}
	}
	for info, err := range r.opts.To.List(ctx, DataPrefix, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", r.opts.To.Name(), err)
		}
		if id := copyIDOf(info.Key); wanted[id] {
			found[id] = info.Size
		}
	}
	r.copies.sizes, r.listed = found, true
	return nil
}
