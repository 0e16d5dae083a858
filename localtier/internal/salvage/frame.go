package salvage

import (
	"strings"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

// Producer is an idempotent producer's name and sequence.
type Producer struct {
	ID       string
	Sequence uint64
}

// ProducerPrefix and a UUID form the name of each producer that sends salvaged rows.
const ProducerPrefix = "salvage/"

// IsProducer reports whether a producer sends salvaged rows.
func IsProducer(name string) bool {
	id, ok := strings.CutPrefix(name, ProducerPrefix)
	return ok && uuid.Validate(id) == nil
}

// leftFrame is the part of a frame that the chain does not have.
type leftFrame struct {
	segment.Batch
	of Segment
	// ordinal counts the segment's frames that go to the same shard, from 1.
	ordinal uint64
	// digest is the last one before the frame. It is the frame's own if First is the same.
	digest segment.RowsDigest
	// request is the name of the request whose entry the frame shared, if it did.
	request string
}

// newLeftFrame describes a batch that shared its request's entry as if it had its own, which its retry may have.
func newLeftFrame(b segment.Batch, of Segment, ordinal uint64, digest segment.RowsDigest) *leftFrame {
	f := &leftFrame{Batch: b, of: of, ordinal: ordinal, digest: digest, request: namespace.RequestOf(b.Producer)}
	if f.request != "" {
		f.Producer, f.digest = namespace.WithoutRequest(b.Producer), segment.RowsDigest{}
	}
	return f
}

// asLive is the producer that sends the frame.
func (f *leftFrame) asLive() Producer {
	return Producer{ID: ProducerPrefix + f.of.UUID.String(), Sequence: f.ordinal}
}

// asDeleted is the producer that sends the rows that an earlier run skipped.
func (f *leftFrame) asDeleted() Producer {
	return Producer{ID: ProducerPrefix + uuid.NewSHA1(f.of.UUID, []byte("deleted")).String(), Sequence: f.ordinal}
}

// asUnsearched is the producer that sends the rows that an earlier run refused.
func (f *leftFrame) asUnsearched() Producer {
	return Producer{ID: ProducerPrefix + uuid.NewSHA1(f.of.UUID, []byte("unsearched")).String(), Sequence: f.ordinal}
}

// origin identifies a quarantined frame that has a producer.
func (f *leftFrame) origin() stranded.SalvageOrigin {
	producer, sequence := segment.OriginalProducer(f.Producer, f.Sequence)
	return stranded.SalvageOrigin{Producer: producer, Sequence: sequence, Sum: newCandidate(f, sequence).sum}
}
