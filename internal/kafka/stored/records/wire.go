package records

import (
	"encoding/binary"
	"math/bits"
)

// Reader parses the uncompressed records of a batch without copying them.
type Reader struct {
	data     []byte
	at, end  int // end is that of the current record
	baseTime int64
	index    int64
	cleaned  int64 // how many more offsets may be skipped
	failed   bool
	// Irregular means that consumers could read a record differently, or not at all.
	Irregular bool
}

// NewReader takes the batch's base timestamp in milliseconds.
func NewReader(data []byte, baseTime int64) Reader { return Reader{data: data, baseTime: baseTime} }

// Next sets the time, key and value of rec. The caller then calls Header that many times, and End.
func (r *Reader) Next(rec *Record) (headers int) {
	r.end = len(r.data)
	size := r.varint()
	if size < 1 || size > int64(r.end-r.at) {
		r.fail()
		return 0
	}
	attributes := r.data[r.at]
	r.at, r.end = r.at+1, r.at+int(size)
	rec.SetTimestamp(r.baseTime + r.varint())
	skipped := r.varint() - r.index
	if skipped < 0 || skipped > r.cleaned || attributes != 0 {
		r.Irregular, skipped = true, 0
	}
	r.index, r.cleaned = r.index+skipped+1, r.cleaned-skipped
	rec.Key = r.field()
	rec.Value = r.field()
	n := r.varint()
	if n < 0 || n > int64(r.end-r.at)/2 {
		r.fail()
		return 0
	}
	return int(n)
}

// Header returns the record's next header.
func (r *Reader) Header() (key, value []byte) {
	if key = r.field(); key == nil {
		r.fail()
	}
	return key, r.field()
}

// Headers reads all of a record's headers. Keys that previous has at the same index need no allocation.
func (r *Reader) Headers(into, previous []Header) {
	for i := range into {
		if key, value := r.Header(); i < len(previous) && previous[i].Key == string(key) {
			into[i] = Header{previous[i].Key, value}
		} else {
			into[i] = Header{string(key), value}
		}
	}
}

// End reports whether the record was valid.
func (r *Reader) End() bool { return !r.failed && r.at == r.end }

// Left returns the number of unread bytes.
func (r *Reader) Left() int { return len(r.data) - r.at }

func (r *Reader) fail() { r.failed, r.data, r.at, r.end = true, nil, 0, 0 }

func (r *Reader) field() []byte {
	n := r.varint()
	if n < 0 || n > int64(r.end-r.at) {
		if n != -1 {
			r.fail()
		}
		return nil
	}
	r.at += int(n)
	return r.data[r.at-int(n) : r.at : r.at]
}

func (r *Reader) varint() int64 {
	var v uint64
	switch b := r.data[r.at:r.end]; {
	case len(b) > 0 && b[0] < 0x80:
		v, r.at = uint64(b[0]), r.at+1
	case len(b) > 1 && b[1]-1 < 0x7f:
		v, r.at = uint64(b[0]&0x7f)|uint64(b[1])<<7, r.at+2
	default:
		var n int
		if v, n = binary.Uvarint(b); n <= 0 {
			r.fail()
			return 0
		}
		r.at, r.Irregular = r.at+n, r.Irregular || b[n-1] == 0
	}
	return int64(v>>1) ^ -int64(v&1)
}

// AppendWire appends a record with its differences from the batch's base timestamp and offset.
func AppendWire(out []byte, r *Record, millis, index int64) []byte {
	size := 1 + varintBytes(millis) + varintBytes(index) + contentBytes(r)
	if need := size + binary.MaxVarintLen32; cap(out)-len(out) < need {
		out = append(make([]byte, 0, 2*len(out)+need), out...)
	}
	out = append(binary.AppendVarint(out, int64(size)), 0)
	out = binary.AppendVarint(binary.AppendVarint(out, millis), index)
	out = append(binary.AppendUvarint(out, nullableLength(r.Key)), r.Key...)
	out = append(binary.AppendUvarint(out, nullableLength(r.Value)), r.Value...)
	out = binary.AppendVarint(out, int64(len(r.Headers)))
	for _, h := range r.Headers {
		out = append(binary.AppendVarint(out, int64(len(h.Key))), h.Key...)
		out = append(binary.AppendUvarint(out, nullableLength(h.Value)), h.Value...)
	}
	return out
}

// nullableLength returns a field's length, or -1 for null, in zigzag form.
func nullableLength(b []byte) uint64 {
	if b == nil {
		return 1
	}
	return uint64(len(b)) << 1
}

// contentBytes is the encoded size of a record's key, value and headers. The lengths -1 and 0 both take one byte.
func contentBytes(r *Record) int {
	field := func(n int) int { return varintBytes(int64(n)) + n }
	n := field(len(r.Key)) + field(len(r.Value)) + varintBytes(int64(len(r.Headers)))
	for _, h := range r.Headers {
		n += field(len(h.Key)) + field(len(h.Value))
	}
	return n
}

func varintBytes(v int64) int { return (9*bits.Len64(uint64(v<<1^v>>63)|1) + 64) >> 6 } // 9/64 approximates 1/7
