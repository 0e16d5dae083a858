package localtier

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A request to many streams takes one entry of a shard's producer table. Each of its batches replaces
// the entry, and has a digest that summarises all of them so far: where they begin, and a running
// checksum of their producers. So the entry is right for whichever of them survive a crash.
//
// A retry with the same streams reproduces the checksum, and its positions follow from the row
// counts. Any other, such as one that a reshard has divided differently, searches the entry's range
// for each stream's batch; see requestsearch.go.

// requestEntry is a chain's entry for a request, which is that of its last batch. The zero value is none.
type requestEntry struct{ producerwindow.Append }

// start returns the seq of the request's first row in the chain.
func (e *requestEntry) start() segment.Seq {
	if !e.HasDigest() {
		return 1
	}
	if e.Digest.Assigned == 0 {
		return e.First
	}
	return segment.Seq(e.Digest.Assigned)
}

// nextDigest returns the digest of another batch of the request.
func (e *requestEntry) nextDigest(p Producer, rows int) *segment.RowsDigest {
	d := &segment.RowsDigest{Sum: sumPart(e.Digest.Sum, p, rows)}
	if e.First != 0 {
		d.Assigned = int64(e.start())
	}
	return d
}

func sumPart(previous uint64, p Producer, rows int) uint64 {
	var buf [3*8 + segment.MaxProducerName]byte
	le := binary.LittleEndian
	numbers := le.AppendUint64(le.AppendUint64(le.AppendUint64(buf[:0], previous), p.Sequence), uint64(rows))
	return xxhash.Sum64(append(numbers, p.ID...))
}

// place reports whether the entry's batches are the leading parts, with no other rows between them.
// It then sets their positions, and the chain has none of the other parts.
func (e *requestEntry) place(parts []*requestPart) bool {
	sum, next := uint64(0), e.start()
	for i, p := range parts {
		sum, next = sumPart(sum, p.producer, p.rows), next+segment.Seq(p.rows)
		if !e.HasDigest() || sum != e.Digest.Sum || next != e.Last+1 {
			continue
		}
		first := e.start()
		for _, p := range parts[:i+1] {
			p.batch = segment.Producer{Sequence: p.producer.Sequence, First: first, Last: first + segment.Seq(p.rows) - 1}
			first = p.batch.Last + 1
		}
		return true
	}
	return false
}

// requestState is what appends have found out about their request, and is shared by those of one write.
type requestState struct {
	// entry is this chain's. The appends are new only while it is unchanged.
	entry requestEntry
	// joins means that the appends extend the entry, instead of each taking its own.
	joins bool
}

// checkRequestNames validates the names of an append that may belong to a request.
func checkRequestNames(o *AppendOptions) error {
	if namespace.RequestOf(o.Producer.ID) != "" {
		return fmt.Errorf("%w: the producer name %q is reserved; use another", ErrInvalid, o.Producer.ID)
	}
	if o.Request == "" {
		return nil
	}
	if o.Producer.ID == "" || !o.Keyed || len(o.Producer.ID)+namespace.RequestLength > segment.MaxProducerName {
		return fmt.Errorf("%w: an append of a request needs a keyed producer whose name has at most %d bytes",
			ErrInvalid, segment.MaxProducerName-namespace.RequestLength)
	}
	return nil
}

// requestName returns the name of the append's request in its producer's namespace, or "".
func (o *AppendOptions) requestName() string {
	if o.Request == "" {
		return ""
	}
	own, _ := namespace.Split(o.Producer.ID)
	return namespace.Request(own, o.Request)
}

// requestFinder finds the batches that a shard has stored for a request.
type requestFinder struct{ s *shardLog }

// requestUnchanged reports whether no batch has joined a request since it was searched. The number lock is held.
func (r requestFinder) requestUnchanged(state *requestState) bool {
	if state == nil {
		return true
	}
	last, _, _ := r.s.carried.producer(state.entry.ID)
	return last.First == state.entry.First
}

// durableEntry returns this chain's entry for a request, and the end of its last batch if that was still being written.
func (r requestFinder) durableEntry(ctx context.Context, name string) (requestEntry, wal.Offset, error) {
	for {
		last, known, pending := r.s.carried.producer(name)
		if !known {
			return requestEntry{producerwindow.Append{Producer: segment.Producer{ID: name}}}, wal.Offset{}, nil
		}
		end, err := r.s.awaitPending(ctx, pending)
		if errors.Is(err, errTaken) {
			continue
		}
		if err != nil {
			return requestEntry{}, end, err
		}
		if digest, _, current := r.s.carried.digest(last); current {
			return requestEntry{producerwindow.Append{Producer: last, Digest: digest}}, end, nil
		}
	}
}
