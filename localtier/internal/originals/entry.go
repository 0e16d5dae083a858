package originals

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// A request to many streams takes one entry of a shard's producer table. Each of its batches replaces
// the entry, and has a digest that summarises all of them so far: where they begin, and a running
// checksum of their producers. So the entry is right for whichever of them survive a crash.
//
// A retry with the same streams reproduces the checksum, and its positions follow from the row
// counts. Any other, such as one that a reshard has divided differently, searches the entry's range
// for each stream's batch; see search.go.

// Entry is a chain's entry for a request, which is that of its last batch. The zero value is none.
type Entry struct{ producerwindow.Append }

// start returns the seq of the request's first row in the chain.
func (e *Entry) start() segment.Seq {
	if !e.HasDigest() {
		return 1
	}
	if e.Digest.Assigned == 0 {
		return e.First
	}
	return segment.Seq(e.Digest.Assigned)
}

// NextDigest returns the digest of another batch of the request.
func (e *Entry) NextDigest(producer string, sequence uint64, rows int) segment.RowsDigest {
	d := segment.RowsDigest{Sum: sumPart(e.Digest.Sum, producer, sequence, rows)}
	if e.First != 0 {
		d.Assigned = int64(e.start())
	}
	return d
}

func sumPart(previous uint64, producer string, sequence uint64, rows int) uint64 {
	var buf [3*8 + segment.MaxProducerName]byte
	le := binary.LittleEndian
	numbers := le.AppendUint64(le.AppendUint64(le.AppendUint64(buf[:0], previous), sequence), uint64(rows))
	return xxhash.Sum64(append(numbers, producer...))
}

// place reports whether the entry's batches are the leading parts, with no other rows between them.
// It then sets their positions, and the chain has none of the other parts.
func (e *Entry) place(parts []*Part) bool {
	sum, next := uint64(0), e.start()
	for i, p := range parts {
		sum, next = sumPart(sum, p.Producer, p.Sequence, p.Rows), next+segment.Seq(p.Rows)
		if !e.HasDigest() || sum != e.Digest.Sum || next != e.Last+1 {
			continue
		}
		first := e.start()
		for _, p := range parts[:i+1] {
			p.Batch = segment.Producer{Sequence: p.Sequence, First: first, Last: first + segment.Seq(p.Rows) - 1}
			first = p.Batch.Last + 1
		}
		return true
	}
	return false
}
