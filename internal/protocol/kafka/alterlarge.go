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

// decodeLargeAlteration is decode for such a request, within some bytes of memory.
func decodeLargeAlteration(req kmsg.Request, r reader, memory int64) (elements int, _ error) {
	elements, plain := measureAlteration(r, req.IsFlexible())
	if !plain {
		return 0, errors.New("it is truncated, or too large to have tagged fields")
	}
	if need := decodedBytes(len(r.rest), elements); need > memory {
		return 0, fmt.Errorf("it needs %d bytes of memory, and the limit is %d; change fewer topics at once", need, memory)
	}
	if req.ReadFrom(r.rest) != nil {
		return 0, errTruncated
	}
	return elements, nil
}

// measureAlteration reports false for a request that is truncated or has tagged fields.
func measureAlteration(r reader, flexible bool) (elements int, plain bool) {
	length := func(size int) int64 {
		switch {
		case flexible:
			return int64(r.uvarint()) - 1
		case size == 2:
			return int64(r.int16())
		}
		return int64(r.int32())
	}
	refuseTags := func() {
		if flexible && r.uvarint() != 0 {
			r.fail()
		}
	}
	configs := 0
	for n := length(4); n != 0 && !r.failed; n-- {
		r.take(1)         // the resource's type
		r.take(length(2)) // its name
		for k := length(4); k != 0 && !r.failed; k-- {
			r.take(length(2))     // the config's name
			r.take(1)             // the operation
			r.nullable(length(2)) // the value
			refuseTags()
			configs++
		}
		refuseTags()
		elements++
	}
	r.take(1) // whether to validate only
	refuseTags()
	return elements + configs/configsPerElement, !r.failed
}
