package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MirrorMaker sets or resets every config of every topic in one IncrementalAlterConfigs request, which
// takes 1 KiB per topic. It may exceed the limits of other requests, because it is measured before
// it is decoded.
const (
	// alterFactor is how many times larger it may be.
	alterFactor = 16
	// configsPerElement configs take the memory of one element. They have no part in the response.
	configsPerElement = 4
)

// decodeLargeAlteration is decode for such a request or one that changes ACLs, within some bytes of memory.
func decodeLargeAlteration(req kmsg.Request, r reader, memory int64) (elements int, _ error) {
	var plain bool
	if kmsg.Key(req.Key()) == kmsg.IncrementalAlterConfigs {
		elements, plain = measureAlteration(r, req.IsFlexible())
	} else {
		elements, plain = measureACLs(r, req.GetVersion(), req.IsFlexible())
	}
	if !plain {
		return 0, errors.New("it is truncated, or too large to have tagged fields")
	}
	if need := decodedBytes(len(r.rest), elements); need > memory {
		return 0, fmt.Errorf("it needs %d bytes of memory, and the limit is %d; change fewer topics or ACLs at once", need, memory)
	}
	if req.ReadFrom(r.rest) != nil {
		return 0, errTruncated
	}
	return elements, nil
}

// measureAlteration reports false for a request that is truncated or has tagged fields.
func measureAlteration(r reader, flexible bool) (elements int, plain bool) {
	configs := 0
	for n := r.length(4, flexible); n != 0 && !r.failed; n-- {
		r.take(1)                     // the resource's type
		r.take(r.length(2, flexible)) // its name
		for k := r.length(4, flexible); k != 0 && !r.failed; k-- {
			r.take(r.length(2, flexible))     // the config's name
			r.take(1)                         // the operation
			r.nullable(r.length(2, flexible)) // the value
			r.refuseTags(flexible)
			configs++
		}
		r.refuseTags(flexible)
		elements++
	}
	r.take(1) // whether to validate only
	r.refuseTags(flexible)
	return elements + configs/configsPerElement, !r.failed
}
