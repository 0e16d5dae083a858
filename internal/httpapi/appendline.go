package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
)

// appendLine appends what json.Encoder makes of LineOf: measured, a row of 200
// bytes takes a third of its time, and no allocation. A test holds the two together.
func appendLine(b []byte, row *coldload.ShardRow, token string) []byte {
	b = append(b, `{"stream":`...)
	b = appendText(b, []byte(row.Stream))
	b = append(b, `,"epoch":`...)
	b = strconv.AppendUint(b, uint64(row.Epoch), 10)
	b = append(b, `,"seq":`...)
	b = strconv.AppendUint(b, uint64(row.Seq), 10)
	b = append(b, `,"ts":"`...)
	b = time.Unix(0, row.Row.Time).UTC().AppendFormat(b, time.RFC3339Nano)
	b = append(b, '"')
	txn := row.Txn
	if topic.IsExplicit(txn) {
		b, txn = appendAttributes(b, row)
	}
	if len(txn) > 0 {
		b = appendBytes(b, "txn", txn)
	}
	b = appendBytes(b, "payload", row.Payload)
	if token != "" {
		b = append(b, `,"token":"`...)
		b = append(b, token...)
		b = append(b, '"')
	}
	return append(b, '}', '\n')
}

// appendAttributes appends the members that a row of a partition has, and returns its native transaction ID.
func appendAttributes(b []byte, row *coldload.ShardRow) (_, txn []byte) {
	a, txn := rowformat.AttributesOf(row.Row)
	if a.Offset == nil {
		return b, txn
	}
	object, _ := json.Marshal(a) // no field can fail to encode
	return append(append(b, ','), object[1:len(object)-1]...), txn
}

// appendBytes appends a member: text as it is, what is no text under the name with _base64.
func appendBytes(b []byte, name string, value []byte) []byte {
	b = append(append(b, ',', '"'), name...)
	if isLongPlainASCII(value) {
		return append(append(append(b, `":"`...), value...), '"')
	}
	if utf8.Valid(value) {
		return appendText(append(b, '"', ':'), value)
	}
	b = append(b, `_base64":"`...)
	b = base64.StdEncoding.AppendEncode(b, value)
	return append(b, '"')
}

// isLongPlainASCII reports whether text needs no escaping and is long enough for vectorised
// searches, which are then several times faster than appendText.
func isLongPlainASCII(text []byte) bool {
	const spaces, highBits = 0x2020202020202020, 0x8080808080808080
	if len(text) < 128 {
		return false
	}
	for _, c := range []byte(`"\<>&`) {
		if bytes.IndexByte(text, c) >= 0 {
			return false
		}
	}
	// This sets a high bit for a control character or a byte outside ASCII.
	unusual := func(b []byte) uint64 { w := binary.LittleEndian.Uint64(b); return w | (w - spaces) }
	block := func(b []byte) uint64 {
		return unusual(b[:8]) | unusual(b[8:16]) | unusual(b[16:24]) | unusual(b[24:32])
	}
	found := block(text[len(text)-32:])
	for ; len(text) > 32; text = text[32:] {
		found |= block(text[:32])
	}
	return found&highBits == 0
}

const hexDigits = "0123456789abcdef"

// appendText appends a JSON string of valid UTF-8, escaped as encoding/json does it.
func appendText(b, text []byte) []byte {
	b = append(b, '"')
	from := 0
	for i := 0; i < len(text); i++ {
		if i += rowformat.UnescapedPrefix(text[i:]); i == len(text) {
			break
		}
		c := text[i]
		if c == 0xe2 { // U+2028 and U+2029, which end lines in JavaScript
			if i+2 < len(text) && text[i+1] == 0x80 && text[i+2]&^1 == 0xa8 {
				b = append(append(b, text[from:i]...), `\u202`...)
				b = append(b, hexDigits[text[i+2]&0xf])
				i += 2
				from = i + 1
			}
			continue
		}
		b = append(b, text[from:i]...)
		switch c {
		case '"', '\\':
			b = append(b, '\\', c)
		case '\b':
			b = append(b, '\\', 'b')
		case '\f':
			b = append(b, '\\', 'f')
		case '\n':
			b = append(b, '\\', 'n')
		case '\r':
			b = append(b, '\\', 'r')
		case '\t':
			b = append(b, '\\', 't')
		default:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
		}
		from = i + 1
	}
	return append(append(b, text[from:]...), '"')
}
