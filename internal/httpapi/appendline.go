package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// appendLine appends what json.Encoder makes of LineOf: measured, a row of 200
// bytes takes a third of its time, and no allocation. A test holds the two together.
func appendLine(b []byte, row *coldload.ShardRow, token string) []byte {
	b = strconv.AppendUint(appendLineStart(b, row), uint64(row.Seq), 10)
	b = time.Unix(0, row.Row.Time).UTC().AppendFormat(append(b, timeMember...), time.RFC3339Nano)
	return appendLineEnd(b, row, token)
}

const timeMember = `,"ts":"`

// lineEncoder is appendLine for the rows of one response. It reuses the text that a row shares with
// the one before it: the stream, the epoch, and the time, or its part up to the second.
type lineEncoder struct {
	count int // of lines so far

	stream              string
	epoch               segment.Epoch
	second              int64
	nanos               int64
	start, clock, stamp sharedText

	lastToken  segment.Token
	tokenStart string // its text before the seq
}

// sharedText is a copy of a short part of a line. It is empty if that part did not fit.
type sharedText struct {
	bytes [160]byte
	n     int
}

func (t *sharedText) set(text []byte) {
	if t.n = copy(t.bytes[:], text); t.n < len(text) {
		t.n = 0
	}
}

func (e *lineEncoder) append(b []byte, row *coldload.ShardRow, token string) []byte {
	e.count++
	b = strconv.AppendUint(e.appendStart(b, row), uint64(row.Seq), 10)
	return appendLineEnd(e.appendStamp(b, row.Row.Time), row, token)
}

// addToken adds a token to the line at the end of b. Unlike Token.String, it does not allocate for each row.
func (e *lineEncoder) addToken(b []byte, token segment.Token) []byte {
	sameTerm := token.Epoch == e.lastToken.Epoch && token.Term == e.lastToken.Term
	if e.tokenStart == "" || !sameTerm {
		e.lastToken, e.tokenStart = token, `,"token":"`+strings.TrimRight(token.String(), "0123456789")
	}
	b = append(b[:len(b)-len("}\n")], e.tokenStart...)
	return append(strconv.AppendUint(b, uint64(token.Seq), 10), "\"}\n"...)
}

// appendStamp appends the whole time, which the rows of one append usually share.
func (e *lineEncoder) appendStamp(b []byte, nanos int64) []byte {
	if e.stamp.n > 0 && nanos == e.nanos {
		return append(b, e.stamp.bytes[:e.stamp.n]...)
	}
	from, t := len(b), time.Unix(0, nanos)
	b = append(appendFraction(e.appendClock(b, t), t.Nanosecond()), 'Z')
	e.nanos = nanos
	e.stamp.set(b[from:])
	return b
}

func (e *lineEncoder) appendStart(b []byte, row *coldload.ShardRow) []byte {
	if e.start.n > 0 && row.Stream == e.stream && row.Epoch == e.epoch {
		return append(b, e.start.bytes[:e.start.n]...)
	}
	from := len(b)
	b = appendLineStart(b, row)
	e.stream, e.epoch = row.Stream, row.Epoch
	e.start.set(b[from:])
	return b
}

func (e *lineEncoder) appendClock(b []byte, t time.Time) []byte {
	if e.clock.n > 0 && t.Unix() == e.second {
		return append(b, e.clock.bytes[:e.clock.n]...)
	}
	from := len(b)
	b = bytes.TrimSuffix(t.UTC().AppendFormat(append(b, timeMember...), time.RFC3339), []byte("Z"))
	e.second = t.Unix()
	e.clock.set(b[from:])
	return b
}

// appendFraction appends the part of a second as time.RFC3339Nano does.
func appendFraction(b []byte, nanos int) []byte {
	if nanos == 0 {
		return b
	}
	point := len(b)
	b = strconv.AppendInt(b, int64(time.Second)+int64(nanos), 10) // the leading 1 keeps the zeros after it
	b[point] = '.'
	return bytes.TrimRight(b, "0")
}

// appendLineStart appends a line up to the value of seq.
func appendLineStart(b []byte, row *coldload.ShardRow) []byte {
	b = appendText(append(b, `{"stream":`...), []byte(row.Stream))
	b = strconv.AppendUint(append(b, `,"epoch":`...), uint64(row.Epoch), 10)
	return append(b, `,"seq":`...)
}

// appendLineEnd appends a line from the closing quote of its time on.
func appendLineEnd(b []byte, row *coldload.ShardRow, token string) []byte {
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
