package otlprow

import "encoding/binary"

// Split divides a row of one resource, one scope and one record, as the receiver stores them. It appends
// the same row with an empty record to dst. That origin is equal for most rows of a stream, so a caller
// can parse it once. Split checks neither part, and returns false for a row of any other shape.
func Split(dst, payload []byte) (origin, record []byte, ok bool) {
	before, resourceLogs, after, ok := cutOnly(payload, requestResourceLogs)
	if !ok || len(before)+len(after) > 0 {
		return dst, nil, false
	}
	resource, scopeLogs, resourceRest, ok := cutOnly(resourceLogs, groupChildren)
	if !ok {
		return dst, nil, false
	}
	scope, record, scopeRest, ok := cutOnly(scopeLogs, groupChildren)
	if !ok {
		return dst, nil, false
	}
	const emptyRecord = string(rune(groupChildren<<3|bytesType)) + "\x00"
	var buffer [1 + binary.MaxVarintLen64]byte
	scopeBytes := len(scope) + len(emptyRecord) + len(scopeRest)
	scopeHeader := appendHeader(buffer[:0], groupChildren, scopeBytes)
	dst = appendHeader(dst, requestResourceLogs, len(resource)+len(scopeHeader)+scopeBytes+len(resourceRest))
	dst = append(append(dst, resource...), scopeHeader...)
	dst = append(append(append(dst, scope...), emptyRecord...), scopeRest...)
	return append(dst, resourceRest...), record, true
}

func appendHeader(dst []byte, number byte, size int) []byte {
	return binary.AppendUvarint(append(dst, number<<3|bytesType), uint64(size))
}

// cutOnly returns the content of a field that occurs exactly once, and the fields around it.
func cutOnly(message []byte, number uint32) (before, content, after []byte, ok bool) {
	f := fields{message: message}
	for start := 0; f.next(); start = f.offset {
		if f.number != number {
			continue
		}
		if ok || f.wireType != bytesType {
			return nil, nil, nil, false
		}
		before, content, after, ok = message[:start], f.bytes, message[f.offset:], true
	}
	return before, content, after, ok && !f.malformed
}

// HasUnknownFields reports whether the row has fields that a Record leaves out.
func (r Row) HasUnknownFields() bool {
	return !checker{refuseUnknown: true}.isValid(r.payload, requestMessage, 0)
}
