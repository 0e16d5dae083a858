package cleaner

import (
	"encoding/binary"
	"sort"
)

// runsPerBlock is how many runs a lookup decodes at most.
const runsPerBlock = 16

// runs is a set of positions above 0, in about three bytes for each run of consecutive rows.
type runs struct {
	data   []byte // for each run, the distance from the one before and the length
	blocks []runBlock
	count  int
	end    uint64 // of the last run in data
	// first and last are the run that is not in data yet, or 0.
	first, last uint64
}

type runBlock struct {
	after  uint64
	offset int
}

// add takes every row in order, with whether it belongs to the set.
func (r *runs) add(at uint64, member bool) {
	if member {
		if r.last = at; r.first == 0 {
			r.first = at
		}
	} else if r.first != 0 {
		if r.count%runsPerBlock == 0 {
			r.blocks = append(r.blocks, runBlock{r.end, len(r.data)})
		}
		r.data = binary.AppendUvarint(binary.AppendUvarint(r.data, r.first-r.end), r.last-r.first)
		r.count, r.end, r.first, r.last = r.count+1, r.last, 0, 0
	}
}

func (r *runs) has(at uint64) bool {
	if at > r.end {
		return r.first <= at && at <= r.last
	}
	b := r.blocks[sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].after >= at })-1]
	for end, data := b.after, r.data[b.offset:]; ; {
		distance, n := binary.Uvarint(data)
		length, m := binary.Uvarint(data[n:])
		if end, data = end+distance+length, data[n+m:]; at <= end {
			return at >= end-length
		}
	}
}

func (r *runs) bytes() int64 { return int64(len(r.data) + 16*len(r.blocks)) }
