package salvage

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/segment"
)

// A salvaged append can arrive a second time: from another quarantine, or as its client's retry.
// So salvage tells the owner each append's origin. The owner stores those that can arrive again
// under an alias, a producer derived from the origin, and its producer table finds the second copy.

const aliasPrefix = "salvaged/"

func isAlias(producer string) bool { return strings.HasPrefix(producer, aliasPrefix) }

// aliasOf returns the producer under which all copies of an append are stored.
func aliasOf(o stranded.SalvageOrigin) Producer {
	if isAlias(o.Producer) { // a salvage that was itself quarantined
		return Producer{ID: o.Producer, Sequence: o.Sequence}
	}
	producer := namespace.WithoutRequest(o.Producer) // a retry need not share an entry as the first attempt did
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%d,%s", o.Sum, o.Sequence, producer))
	return Producer{ID: aliasPrefix + base64.RawURLEncoding.EncodeToString(sum[:16]), Sequence: aliasSequence(producer, o.Sequence)}
}

// aliasSequence does not depend on the rows, so any owner can tell that the client's next append leaves no gap.
func aliasSequence(producer string, sequence uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%s", sequence, producer))
	return binary.LittleEndian.Uint64(sum[:])>>2 + 1
}

// attemptOrigin returns the origin that salvage would give a client's append.
func attemptOrigin(a *producers.Attempt) stranded.SalvageOrigin {
	rows, c := a.Rows, candidate{stamped: make([]bool, len(a.Rows))}
	kafka := partitions.IsKafkaProducer(a.Producer)
	for i := range rows {
		c.stamped[i] = kafka || a.Keyed || rows[i].Time == a.NoTime
	}
	if a.Partition != nil {
		rows = a.Partition.Stored(rows)
	}
	o := stranded.SalvageOrigin{Sum: c.sumOf(&segment.Batch{Stream: a.Stream, Rows: rows})}
	o.Producer, o.Sequence = segment.OriginalProducer(a.Producer, a.Sequence)
	return o
}
