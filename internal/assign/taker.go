package assign

import (
	"bytes"
	"time"

	"github.com/strandline/strandline/segment"
)

// TakerLease is the lease of a forced delete that has taken a chain. It is short, because the delete
// acknowledges no rows. It exceeds Trust, so that the displaced owner has stopped serving reads
// when it ends, even if the delete has crashed.
const TakerLease = Trust + time.Second

// takerPrefix begins the owner ID of such a delete, so that the chain's row identifies it from the
// moment of the takeover. The last byte sets UUID version 8, which no writer's ID has.
const takerPrefix = "delete\x80"

// AsTaker turns a random ID into the owner ID for one takeover by a forced delete.
func AsTaker(id segment.UUID) segment.UUID {
	copy(id[:], takerPrefix)
	return id
}

// IsTaker reports whether a chain's owner is a forced delete rather than a writer.
func IsTaker(owner segment.UUID) bool { return bytes.HasPrefix(owner[:], []byte(takerPrefix)) }
