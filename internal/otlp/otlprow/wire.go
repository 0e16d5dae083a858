package otlprow

import (
	"encoding/binary"
)

// The wire types of protobuf. OTLP has no groups.
const (
	varintType  = 0
	fixed64Type = 1
	bytesType   = 2
	fixed32Type = 5

	maxFieldNumber = 1<<29 - 1
)

// fields reads the fields of one protobuf message.
type fields struct {
	message   []byte
	offset    int
	malformed bool

	// The current field. It sets either integer or bytes.
	number   uint32
	wireType uint8
	integer  uint64
	bytes    []byte
}

// next advances to the next field. It returns false at the end, and at a malformed field.
func (f *fields) next() bool {
	b := f.message[f.offset:]
	if len(b) < 2 {
		f.malformed = len(b) > 0
		return false
	}
	// Most fields have a tag of one byte and a length of one byte.
	tag, size := b[0], int(b[1])
	isShort := tag&0x87 == bytesType && tag > 7 && size < 0x80 && size+2 <= len(b)
	if isShort {
		f.number, f.wireType, f.bytes = uint32(tag>>3), bytesType, b[2:size+2:size+2]
		f.offset += size + 2
		return true
	}
	size = f.read(b)
	f.offset += size
	f.malformed = size == 0
	return size > 0
}

// read decodes the field at the start of b. It returns the field's size, or 0 if it is malformed.
func (f *fields) read(b []byte) int {
	tag, tagSize := binary.Uvarint(b)
	if tagSize <= 0 || tag>>3 == 0 || tag>>3 > maxFieldNumber {
		return 0
	}
	f.number, f.wireType, f.bytes, b = uint32(tag>>3), uint8(tag&7), nil, b[tagSize:]
	switch {
	case f.wireType == fixed64Type && len(b) >= 8:
		f.integer = binary.LittleEndian.Uint64(b)
		return tagSize + 8
	case f.wireType == fixed32Type && len(b) >= 4:
		f.integer = uint64(binary.LittleEndian.Uint32(b))
		return tagSize + 4
	case f.wireType != varintType && f.wireType != bytesType:
		return 0
	}
	integer, size := binary.Uvarint(b)
	if size <= 0 {
		return 0
	}
	if f.wireType == varintType {
		f.integer = integer
		return tagSize + size
	}
	if integer > uint64(len(b)-size) {
		return 0
	}
	end := size + int(integer)
	f.bytes = b[size:end:end]
	return tagSize + end
}

// find advances to the next field with this number.
func (f *fields) find(number uint32) bool {
	for f.next() {
		if f.number == number {
			return true
		}
	}
	return false
}

// merged joins two occurrences of a message field, which protobuf defines as one message.
func merged(earlier, later []byte) []byte {
	if len(earlier) == 0 {
		return later
	}
	// The slices of a payload have no spare capacity, so this never writes to it.
	return append(earlier, later...)
}
