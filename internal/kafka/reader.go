package kafka

import "encoding/binary"

// reader decodes the protocol's primitives without copying. After a failure it returns zeros.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) fail() { r.rest, r.failed = nil, true }

func (r *reader) take(n int64) []byte {
	if n < 0 || n > int64(len(r.rest)) {
		r.fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// nullable returns nil for the length -1.
func (r *reader) nullable(n int64) []byte {
	if n == -1 {
		return nil
	}
	return r.take(n)
}

func (r *reader) fixed(size int64) (v int64) {
	for _, b := range r.take(size) {
		v = v<<8 | int64(b)
	}
	return v
}

func (r *reader) int16() int16 { return int16(r.fixed(2)) }
func (r *reader) int32() int32 { return int32(r.fixed(4)) }

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

func (r *reader) skipTags() {
	for n := r.uvarint(); n > 0 && !r.failed; n-- {
		r.uvarint()
		r.take(int64(r.uvarint()))
	}
}

// findTag is skipTags, and returns the value of one field, or nil.
func (r *reader) findTag(tag uint64) (found []byte) {
	for n := r.uvarint(); n > 0 && !r.failed; n-- {
		if key, value := r.uvarint(), r.take(int64(r.uvarint())); key == tag {
			found = value
		}
	}
	return found
}

// length reads the length of a string (size 2) or an array (size 4).
func (r *reader) length(size int, flexible bool) int64 {
	switch {
	case flexible:
		return int64(r.uvarint()) - 1
	case size == 2:
		return int64(r.int16())
	}
	return int64(r.int32())
}

func (r *reader) refuseTags(flexible bool) {
	if flexible && r.uvarint() != 0 {
		r.fail()
	}
}
