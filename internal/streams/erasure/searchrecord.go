package erasure

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// An erasure cannot search rows that are deleted or not in the log, and its values are not stored. So it
// records which rows it could search, and whatever brings other rows back refuses those (I17).
//
//	erasure/searches/head              the totals
//	erasure/searches/of/SELECTION      the newest search of one stream or prefix
//	erasure/searches/page/SELECTION/N  the streams that it searched, whose tag modulo the number of pages is N
//
// Deleted rows never become live again, so a search replaces the earlier one of its selection.
const (
	searchKeys       = statetable.Erasure + "searches/"
	searchHeadKey    = searchKeys + "head"
	searchRecordKeys = searchKeys + "of/"
	searchPageKeys   = searchKeys + "page/"

	searchPageVersion = 1
)

// AllSeqs is after every seq of a chain.
const AllSeqs = segment.Seq(math.MaxUint64)

// searchHead sums up the records.
type searchHead struct {
	// Since is the time of the first erasure that kept such records. Those of release 0.7.0 did not.
	Since   time.Time `json:"since"`
	Records int       `json:"records"`
	Bytes   int       `json:"bytes"`
	// Dropped is the time of the newest search that is not stored.
	Dropped time.Time `json:"dropped,omitzero"`
}

// SearchRecord is the rows of a selection that were readable when an erasure had searched it.
type SearchRecord struct {
	// Selection is OfStream or OfPrefix.
	Selection uint64    `json:"-"`
	At        time.Time `json:"at"`
	// Epoch is the newest that could have rows.
	Epoch segment.Epoch `json:"epoch"`
	// Chains has the selection's chains of that epoch, and the earlier ones with expired rows.
	Chains []SearchedChain `json:"chains"`
	// Streams has the first live row of each stream that had one.
	Streams map[Tag]segment.Pos `json:"-"`

	Pages int `json:"pages"` // set by PrepareSearches
	Bytes int `json:"bytes"` // likewise
}

// SearchedChain is a chain at the time of a search.
type SearchedChain struct {
	Epoch   segment.Epoch `json:"epoch"`
	Shard   segment.Shard `json:"shard"`
	Next    segment.Seq   `json:"next"`
	Expired segment.Seq   `json:"expired,omitempty"`
	// Ended is the newest term that could publish no more rows.
	Ended segment.Term `json:"ended,omitempty"`
}

// OfStream identifies the selection of one stream.
func OfStream(name string) uint64 { return SelectionOf("stream", name) }

// OfPrefix identifies the selection of the streams with a prefix.
func OfPrefix(prefix string) uint64 { return SelectionOf("prefix", prefix) }

func (r *SearchRecord) chain(c segment.Chain) SearchedChain {
	i := slices.IndexFunc(r.Chains, func(s SearchedChain) bool { return s.Epoch == c.Epoch && s.Shard == c.Shard })
	if i < 0 {
		return SearchedChain{}
	}
	return r.Chains[i]
}

// DeletedBefore returns the seq before which a selected stream's rows in a chain were deleted at the time.
func (r *SearchRecord) DeletedBefore(stream string, c segment.Chain) segment.Seq {
	chain := r.chain(c)
	first, hadRows := r.Streams[TagOf(stream)]
	if !hadRows {
		first = segment.Pos{Epoch: r.Epoch, Seq: chain.Next}
	}
	switch {
	case c.Epoch < first.Epoch:
		return AllSeqs
	case c.Epoch == first.Epoch:
		return max(first.Seq, chain.Expired+1)
	}
	return chain.Expired + 1
}

// Follows reports whether the search came after all rows that a term of a chain has accepted.
func (r *SearchRecord) Follows(c segment.Chain, term segment.Term) bool {
	return c.Epoch < r.Epoch || c.Epoch == r.Epoch && term <= r.chain(c).Ended
}

func searchRecordKey(selection uint64) string {
	return fmt.Sprintf("%s%016x", searchRecordKeys, selection)
}

func searchPageKey(selection uint64, page int) string {
	return fmt.Sprintf("%s%016x/%d", searchPageKeys, selection, page)
}

func (r *SearchRecord) pageKeys() []string {
	keys := make([]string, r.Pages)
	for i := range keys {
		keys[i] = searchPageKey(r.Selection, i)
	}
	return keys
}

// A page is searchPageVersion and then, for each stream, its tag in 8 big-endian bytes, and the
// epoch and seq of its first live row as uvarints.
func appendSearched(page []byte, tag Tag, first segment.Pos) []byte {
	page = binary.BigEndian.AppendUint64(page, uint64(tag))
	return binary.AppendUvarint(binary.AppendUvarint(page, uint64(first.Epoch)), uint64(first.Seq))
}

func decodeSearchPage(page []byte, streams map[Tag]segment.Pos) (ok bool) {
	if len(page) == 0 || page[0] != searchPageVersion {
		return false
	}
	const tagBytes = 8
	for rest := page[1:]; len(rest) > 0; {
		if len(rest) < tagBytes {
			return false
		}
		epoch, n := binary.Uvarint(rest[tagBytes:])
		if n <= 0 || epoch > math.MaxUint32 {
			return false
		}
		seq, m := binary.Uvarint(rest[tagBytes+n:])
		if m <= 0 {
			return false
		}
		streams[Tag(binary.BigEndian.Uint64(rest))] = segment.Pos{Epoch: segment.Epoch(epoch), Seq: segment.Seq(seq)}
		rest = rest[tagBytes+n+m:]
	}
	return true
}
