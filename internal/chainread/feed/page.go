package feed

import (
	"container/list"
	"sort"
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// PageBytes is small because each stalled connection may keep one evicted page alive.
	PageBytes = 32 << 10
	// pageOverhead and pageRowOverhead approximate the memory used in addition to the encoded rows.
	pageOverhead    = 512
	pageRowOverhead = 48
)

// page has all rows from a position up to its last one. They belong to one chain, and their tokens to one term.
type page struct {
	load   *load
	from   segment.Pos // zero means the first live row
	offset int         // the size of the load's earlier pages

	// Followers may use these once loadedAt is set.
	chain     segment.Chain
	term      segment.Term
	published bool
	rows      []pageRow
	data      []byte

	loadedAt time.Time
	cached   *list.Element
	liveAt   time.Time // no row had been deleted at this time; a check advances it
	err      error     // why the load ended instead of filling the page
}

type pageRow struct {
	stream     string
	seq        segment.Seq
	time       int64
	start, end int // in page.data
}

func (p *page) pos(i int) segment.Pos { return segment.Pos{Epoch: p.chain.Epoch, Seq: p.rows[i].seq} }

func (p *page) next() segment.Pos { return p.pos(len(p.rows) - 1).Next() }

func (p *page) token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: p.chain.Epoch, Term: p.term, Seq: seq}
}

// claim is chainread.Progress.Claim for the position after the page.
func (p *page) claim() segment.Token {
	if p.published {
		return segment.Token{}
	}
	return p.token(p.next().Seq - 1)
}

func (p *page) size() int { return pageOverhead + cap(p.data) + pageRowOverhead*cap(p.rows) }

func (p *page) queue() *[]*page {
	if p.published {
		return &p.load.published
	}
	return &p.load.unpublished
}

// pageWith returns the page of a queue in which a read from a position can start, or nil.
func pageWith(queue []*page, pos segment.Pos) *page {
	i := sort.Search(len(queue), func(i int) bool { return pos.Less(queue[i].next()) })
	if i == len(queue) || !startsIn(pos, queue[i].from, queue[i].pos(0)) {
		return nil
	}
	return queue[i]
}

// startsIn reports whether a read from pos can use the rows of one that began at from, and found none before first.
// If that began at the first live row, the rows before first may have been trimmed, which fails a read from a position.
func startsIn(pos, from, first segment.Pos) bool {
	if from != (segment.Pos{}) {
		return !pos.Less(from)
	}
	wantsFirstLive := pos == segment.Pos{}
	knowsFirst := first != segment.Pos{}
	return wantsFirstLive || knowsFirst && !pos.Less(first)
}
