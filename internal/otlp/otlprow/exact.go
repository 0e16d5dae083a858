package otlprow

import (
	"encoding/binary"
	"strconv"
)

// recordDepth is the number of messages around a record.
const recordDepth = 3

// DecodeExact replaces r with a record from Split, which has no resource or scope, and appends its attributes
// as Attributes.AppendJSON does. It reads each attribute once, where Parse, Records and AppendJSON take four passes.
// It returns false if the record is malformed, has invalid UTF-8 or unknown fields, or has other fields between its attributes.
func (r *Record) DecodeExact(dst, record []byte) (_ []byte, ok bool) {
	exact := checker{requireUTF8: true, refuseUnknown: true}
	dst = append(dst, '{')
	first, end := 0, 0 // the offsets of the attributes
	f := fields{message: record}
	for start := 0; f.next(); start = f.offset {
		if f.number != recordAttributes {
			continue
		}
		if end == 0 {
			first, end = start, start
		}
		if start != end || f.wireType != bytesType {
			return dst, false
		}
		end = f.offset
		if extended, common := appendCommonPair(dst, f.bytes); common {
			dst = append(extended, ',')
			continue
		}
		if !exact.isValid(f.bytes, pairMessage, recordDepth+1) {
			return dst, false
		}
		key, value := decodePair(f.bytes)
		dst = append(value.AppendJSON(append(AppendJSONString(dst, key), ':')), ',')
	}
	*r = Record{}
	for _, others := range [...][]byte{record[:first], record[end:]} {
		if !exact.isValid(others, recordMessage, recordDepth) {
			return dst, false
		}
		r.decode(others)
	}
	r.Attributes.message = record
	return closeList(dst, '}'), true
}

// appendCommonPair handles a short attribute whose value is an integer or a string, if nothing needs an escape.
func appendCommonPair(dst, pair []byte) (_ []byte, ok bool) {
	value, rest, ok := cutShort(pair, pairValue) // the receiver's encoder writes the last field first
	if !ok || len(value) < 2 {
		return dst, false
	}
	key, rest, ok := cutShort(rest, pairKey)
	if !ok || len(rest) > 0 || !isPlainASCII(key) {
		return dst, false
	}
	dst = append(append(append(dst, '"'), key...), '"', ':')
	if value[0] == byte(Int)<<3|varintType {
		n, size := binary.Uvarint(value[1:])
		return strconv.AppendInt(dst, int64(n), 10), size == len(value)-1
	}
	text, rest, ok := cutShort(value, byte(String))
	if !ok || len(rest) > 0 || !isPlainASCII(text) {
		return dst, false
	}
	return append(append(append(dst, '"'), text...), '"'), true
}

// cutShort reads a field with this number and fewer than 128 bytes from the start of a message.
func cutShort(message []byte, number byte) (content, rest []byte, ok bool) {
	if len(message) < 2 || message[0] != number<<3|bytesType || int(message[1]) > min(len(message)-2, 127) {
		return nil, nil, false
	}
	end := 2 + int(message[1])
	return message[2:end], message[end:], true
}

// isPlainASCII reports whether text has no control character, quote, backslash or byte above 127.
func isPlainASCII(text []byte) bool {
	if len(text) < 8 {
		for _, c := range text {
			if c < ' ' || c > 127 || c == '"' || c == '\\' {
				return false
			}
		}
		return true
	}
	// In a word of ASCII, a subtraction sets a high bit only if some byte is smaller than what is subtracted.
	const ones = 0x0101010101010101
	var marks uint64
	for i := 0; i < len(text); i += 8 {
		word := binary.LittleEndian.Uint64(text[min(i, len(text)-8):])
		marks |= word | (word - ' '*ones) | ((word ^ '"'*ones) - ones) | ((word ^ '\\'*ones) - ones)
	}
	return marks&(0x80*ones) == 0
}
