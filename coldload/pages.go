package coldload

import (
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// keepFor is how long footers and unused chunks are kept. They are
	// immutable and every read asks the catalog what is live, so it is independent of the grace.
	keepFor = 5 * time.Minute
	// maxPages bounds the paging clients whose chunks are kept.
	maxPages = 1024
)

// pageKey is what is being paged through: a stream or a chain.
type pageKey struct {
	stream string
	chain  segment.Chain
}

// page is what a read that reached its limit leaves for the read that continues or repeats it.
type page struct {
	key        pageKey
	from, next segment.Pos
	chunks     *chunkSet
	isFirst    bool       // streams: a read from the first live row repeats it
	slot       segment.ID // scans: no earlier slot holds from
	linked     bool       // scans: see scan.linked
	expiry     *time.Timer
}

// pages keeps finished pages, oldest first. It is safe for concurrent use; a page that was
// taken belongs to one read.
type pages struct {
	mu   sync.Mutex
	kept []*page
}

// take removes and returns a page that a read at from continues or repeats, or nil.
func (ps *pages) take(key pageKey, from segment.Pos) *page {
	if from == (segment.Pos{}) && key.stream != "" {
		return ps.remove(func(p *page) bool { return p.key == key && p.isFirst })
	}
	if p := ps.remove(func(p *page) bool { return p.key == key && p.next == from }); p != nil {
		return p
	}
	return ps.remove(func(p *page) bool { return p.key == key && !from.Less(p.from) && from.Less(p.next) })
}

func (ps *pages) remove(match func(*page) bool) *page {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	i := slices.IndexFunc(ps.kept, match)
	if i < 0 {
		return nil
	}
	p := ps.kept[i]
	p.expiry.Stop()
	ps.kept = slices.Delete(ps.kept, i, i+1)
	return p
}

// keep adds a page and drops the oldest ones until the rest fit in maxBytes.
func (ps *pages) keep(p *page, maxBytes int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.expiry = time.AfterFunc(keepFor, func() {
		if ps.remove(func(q *page) bool { return q == p }) != nil {
			p.chunks.close()
		}
	})
	ps.kept = append(ps.kept, p)
	var memory, disk int64
	for _, q := range ps.kept {
		memory, disk = memory+q.chunks.memory, disk+q.chunks.spool.bytes
	}
	for len(ps.kept) > 1 && (memory > maxBytes || disk > maxSpoolBytes/2 || len(ps.kept) > maxPages) {
		old := ps.kept[0]
		memory, disk = memory-old.chunks.memory, disk-old.chunks.spool.bytes
		old.expiry.Stop()
		old.chunks.close()
		ps.kept = slices.Delete(ps.kept, 0, 1)
	}
}
