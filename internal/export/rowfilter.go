package export

import (
	"fmt"
	"strconv"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// removalIndex finds the removed rows of a stream.
type removalIndex struct {
	purged map[forgotten.NameHash]segment.Pos
	erased map[erasure.Tag][]*exportsource.Removal
}

// indexRemovals takes the result of mergeRemovals.
func indexRemovals(removals []exportsource.Removal) *removalIndex {
	index := &removalIndex{purged: map[forgotten.NameHash]segment.Pos{}, erased: map[erasure.Tag][]*exportsource.Removal{}}
	for i := range removals {
		if r := &removals[i]; r.Cause() == exportsource.Purged {
			index.purged[r.Stream] = r.Before
		} else {
			index.erased[r.Tag] = append(index.erased[r.Tag], r)
		}
	}
	return index
}

// rowFilter decides which rows of one file stay, and counts them. Both formats and both steps use it.
type rowFilter struct {
	index *removalIndex

	kept, removed int64
	cause         exportsource.StaleCause // of the last removed row

	// Consecutive rows mostly share their stream.
	stream       string
	purgedBefore segment.Pos
	erased       []*exportsource.Removal
}

// keeps takes the columns stream and position.
func (f *rowFilter) keeps(stream, position []byte) (bool, error) {
	pos, ok := parsePosition(position)
	if !ok || len(stream) == 0 {
		return false, fmt.Errorf("row %d has no valid stream and position", f.kept+f.removed+1)
	}
	if string(stream) != f.stream {
		f.stream = string(stream)
		f.purgedBefore, f.erased = f.index.purged[forgotten.HashOf(f.stream)], f.index.erased[erasure.TagOf(f.stream)]
	}
	cause := f.causeAt(pos)
	if cause == "" {
		f.kept++
		return true, nil
	}
	f.removed++
	f.cause = cause
	return false, nil
}

// causeAt needs no shard, because a stream has one in each epoch.
func (f *rowFilter) causeAt(pos segment.Pos) exportsource.StaleCause {
	if pos.Less(f.purgedBefore) {
		return exportsource.Purged
	}
	for _, r := range f.erased {
		if r.Chain.Epoch == pos.Epoch && r.Seqs.Has(pos.Seq) {
			return exportsource.Erased
		}
	}
	return ""
}

// parsePosition reverses appendPosition.
func parsePosition(text []byte) (_ segment.Pos, ok bool) {
	if len(text) != len(zeroPosition) || text[epochDigits] != zeroPosition[epochDigits] {
		return segment.Pos{}, false
	}
	epoch, epochErr := strconv.ParseUint(string(text[:epochDigits]), 10, 32)
	seq, seqErr := strconv.ParseUint(string(text[epochDigits+1:]), 10, 64)
	return segment.Pos{Epoch: segment.Epoch(epoch), Seq: segment.Seq(seq)}, epochErr == nil && seqErr == nil
}
