package erasure

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// The keys of the mask.
const (
	HeadKey  = statetable.Erasure + "head"
	PageKeys = statetable.Erasure + "rows/"
)

// A page is pageVersion, followed by entries in the order of their commits:
//
//	uvarint  serial
//	uvarint  time, in microseconds since 1970
//	uvarint  flags
//	8 bytes  tag, little-endian
//	uvarint  length, followed by that many bytes of Seqs
const (
	pageVersion  = 1
	flagRestored = 1
	// maxPageBytes bounds what a commit rewrites and journals to extend a chain's last page.
	maxPageBytes = 64 << 10
)

// Head summarises the pages. Every commit and every drop changes its record.
type Head struct {
	Serial uint64 `json:"serial"` // of the last commit
	Bytes  int64  `json:"bytes"`  // of all pages
	// Dropped is the time of the newest entry that is no longer stored.
	Dropped time.Time `json:"dropped,omitzero"`
}

// Entry is rows of one stream that one commit erased. A commit can have several entries for a stream.
type Entry struct {
	Chain  segment.Chain
	Stream Tag
	Seqs   Seqs
	// Restored marks an entry that applies an earlier erasure to rows that were brought back.
	Restored bool
	Serial   uint64    // set by Prepare
	At       time.Time // set by Prepare, from the catalog's clock
}

// LoadHead returns the head, which is zero if nothing was ever erased.
func LoadHead(ctx context.Context, state catalog.StateStore) (Head, error) {
	var head Head
	_, err := statetable.Load(ctx, state, HeadKey, &head)
	return head, err
}

// Entries returns the entries of a chain, oldest first.
func Entries(ctx context.Context, state catalog.StateStore, c segment.Chain) ([]Entry, error) {
	pages, err := listPages(ctx, state, c)
	if err != nil {
		return nil, err
	}
	return decodePages(c, pages.Records)
}

func chainKeys(c segment.Chain) string { return PageKeys + c.String() + "/" }

func pageKey(c segment.Chain, serial uint64, part int) string {
	return fmt.Sprintf("%s%016x.%04x", chainKeys(c), serial, part)
}

func listPages(ctx context.Context, state catalog.StateStore, c segment.Chain) (catalog.StatePage, error) {
	pages, err := state.ListState(ctx, chainKeys(c), "", catalog.Unpaged)
	if err != nil {
		return pages, fmt.Errorf("list the erased rows of chain %s: %w", c, err)
	}
	return pages, nil
}

func decodePages(c segment.Chain, pages []catalog.StateRecord) ([]Entry, error) {
	var all []Entry
	for _, page := range pages {
		entries, ok := decodePage(c, page.Value)
		if !ok {
			return nil, statetable.Unreadable(page.Key)
		}
		all = append(all, entries...)
	}
	return all, nil
}

// newestEntry returns the last entry of a page, without its chain.
func newestEntry(key string, page []byte) (Entry, error) {
	entries, ok := decodePage(segment.Chain{}, page)
	if !ok {
		return Entry{}, statetable.Unreadable(key)
	}
	return entries[len(entries)-1], nil
}

func (e *Entry) appendTo(dst []byte) []byte {
	var flags uint64
	if e.Restored {
		flags = flagRestored
	}
	for _, n := range [...]uint64{e.Serial, uint64(e.At.UnixMicro()), flags} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(e.Stream))
	return append(binary.AppendUvarint(dst, uint64(e.Seqs.Size())), e.Seqs.data...)
}

// decodePage accepts only a page that has entries, each encoded exactly as appendTo does.
func decodePage(c segment.Chain, page []byte) (entries []Entry, ok bool) {
	rest, ok := bytes.CutPrefix(page, []byte{pageVersion})
	if !ok {
		return nil, false
	}
	var encoded []byte
	for len(rest) > 0 {
		e, ok := decodeEntry(rest)
		if !ok {
			return nil, false
		}
		encoded = e.appendTo(encoded[:0])
		if rest, ok = bytes.CutPrefix(rest, encoded); !ok {
			return nil, false
		}
		e.Chain = c
		entries = append(entries, e)
	}
	return entries, len(entries) > 0
}

// decodeEntry decodes the entry at the start of b.
func decodeEntry(b []byte) (Entry, bool) {
	var fields [3]uint64
	for i := range fields {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return Entry{}, false
		}
		fields[i], b = value, b[n:]
	}
	const tagBytes = 8
	if len(b) < tagBytes {
		return Entry{}, false
	}
	tag, b := Tag(binary.LittleEndian.Uint64(b)), b[tagBytes:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size == 0 || size > uint64(len(b)-n) {
		return Entry{}, false
	}
	seqs, err := decodeSeqs(b[n:][:size])
	if err != nil {
		return Entry{}, false
	}
	at := time.UnixMicro(int64(fields[1])).UTC()
	return Entry{Stream: tag, Seqs: seqs, Serial: fields[0], At: at, Restored: fields[2] == flagRestored}, true
}
