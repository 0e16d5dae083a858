package selection

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Streams selects streams. The scan neither downloads nor verifies the published rows of others,
// but it does yield their mirrored rows. It must not have a limit. It reuses memory, so a row's
// bytes are valid only until the next row.
type Streams interface {
	Has(stream string) bool
	// Each calls f for the selected streams in the catalog.
	Each(ctx context.Context, f func(*catalog.Stream)) error
	// Advance is called before a published row is yielded, with the stream's first live seq in the
	// row's epoch as the scan knows it, or 0. An error ends the scan.
	Advance(stream string, row segment.Pos, live segment.Seq) error
}

// Series is a selection that scans several chains to their ends, one after another. Each scan prepares
// the next in the background, so Has must be safe for concurrent use.
type Series interface {
	Streams
	// Ahead returns the same value to every scan, or nil if the read may end early.
	Ahead() *Ahead
}

// Ahead connects the scans of a Series.
type Ahead struct {
	Next Range     // what the selection expects to scan after the current chain; zero if nothing
	Held Resources // set by the first scan
	// Progress lets the current scan yield rows in any order between streams. It may be nil.
	Progress *Progress
}

// Progress is what a scan without an order between streams has yielded. Another scan from Next with the
// same Progress yields the rest, including the row at which the caller ended its loop.
type Progress struct {
	// InOrderBytes is the size below which rows are merged anyway.
	InOrderBytes int64

	Next    segment.Seq // no earlier row is left
	Yielded SeqSet      // the later rows that were yielded
}

// Range is published rows of a chain. Both seqs are inclusive.
type Range struct {
	Chain    segment.Chain
	From, To segment.Seq
	Streams  Streams // what to prepare of them. It is called in the background
}

// Resources are the goroutines and memory that one scan leaves for the next.
type Resources interface{ Release() }

// Close discards what was prepared. It may be called between scans, and must follow the last scan.
func (a *Ahead) Close() {
	if a.Held != nil {
		a.Held.Release()
	}
}

// Span describes the rows of a ref or chunk. All bounds are inclusive.
type Span struct {
	Stream           string
	First, Last      segment.Seq
	MinTime, MaxTime int64
}

// Spans is a selection that needs only some rows of its streams. The scan yields all rows of the
// chunks that it downloads.
type Spans interface {
	Streams
	// Wants reports whether to download a span. It is called before any later row is yielded.
	Wants(Span) bool
	// WantsAll reports whether every row of a wanted span is needed.
	WantsAll(Span) bool
	// Lost receives the rows that were accepted as lost, instead of the scan ending there. It is
	// called before any later row is yielded, and may be called again for the same span.
	Lost(Span)
	// GapBytes is the longest run of unwanted bytes that is worth downloading to save a GET.
	GapBytes() int64
}
