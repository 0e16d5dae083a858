package export

import (
	"encoding/base64"
	"encoding/binary"
	"io"
	"math/bits"
	"slices"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/export/exportsource"
)

// pieceBytes of a value are encoded at a time, because escaping can make it six times as long.
// It is a multiple of 3, so that base64 pads only the last piece.
const pieceBytes = 48 << 10

// ndjsonEncoder gives every line the same fields, because readers infer a schema from the first lines.
type ndjsonEncoder struct {
	out    io.Writer
	schema columns
	names  []string // of the derived columns, each with its comma and colon
	buffer []byte

	writing sync.WaitGroup // its goroutine has out, spare and err
	spare   []byte
	err     error // of the first failed write

	// These describe the derived columns of one batch.
	varying   []ndjsonColumn
	constants []byte

	// Consecutive rows mostly share these.
	stream     string
	streamText []byte
	clock      clockText
}

// clockText formats times, and remembers the latest second.
type clockText struct {
	second     int64
	secondText []byte
}

func newNDJSONEncoder(out io.Writer, schema columns, derived []field) *ndjsonEncoder {
	e := &ndjsonEncoder{out: out, schema: schema}
	for _, f := range derived {
		e.names = append(e.names, `,"`+string(appendEscaped(nil, []byte(f.name)))+`":`)
	}
	return e
}

func (e *ndjsonEncoder) encode(rows []exportsource.Row, derived []cells) error {
	end := e.planColumns(derived)
	for i := range rows {
		row := &rows[i]
		if row.Stream != e.stream {
			e.stream, e.streamText = row.Stream, appendEscaped(e.streamText[:0], []byte(row.Stream))
		}
		b := append(append(e.buffer, `{"stream":"`...), e.streamText...)
		b = appendPosition(append(b, `","position":"`...), row.Pos)
		e.buffer = e.clock.append(append(b, `","time":"`...), time.Unix(0, row.Time))
		e.putValue(`","payload":`, `,"payload_base64":`, row.Payload)
		if e.schema != streamColumns {
			e.putRecord(row)
		}
		for column := range e.varying {
			e.putCell(&e.varying[column], i)
		}
		e.buffer = append(e.buffer, end...)
	}
	e.flush()
	return e.err
}

func (e *ndjsonEncoder) put(text string) { e.buffer = append(e.buffer, text...) }

func (c *clockText) append(b []byte, t time.Time) []byte {
	if c.secondText == nil || t.Unix() != c.second {
		c.second, c.secondText = t.Unix(), t.UTC().AppendFormat(c.secondText[:0], "2006-01-02T15:04:05")
	}
	b = append(append(b, c.secondText...), ".000000000"...)
	putDigits(b, uint64(t.Nanosecond()))
	return append(b, 'Z')
}

func (e *ndjsonEncoder) putRecord(row *exportsource.Row) {
	if e.schema == mixedColumns && !row.InTopic {
		e.put(`,"partition":null,"offset":null`)
	} else {
		e.buffer = strconv.AppendInt(append(e.buffer, `,"partition":`...), int64(row.Partition), 10)
		e.buffer = strconv.AppendInt(append(e.buffer, `,"offset":`...), row.Offset, 10)
	}
	e.putValue(`,"key":`, `,"key_base64":`, row.Key)
	e.put(`,"headers":[`)
	for i, h := range row.Headers {
		if i > 0 {
			e.put(",")
		}
		e.put(`{"key":"`)
		e.buffer = appendEscaped(e.buffer, []byte(validText(h.Key)))
		e.putValue(`","value":`, `,"value_base64":`, h.Value)
		e.put("}")
	}
	e.put("]")
}

// putValue sets the first field for UTF-8, the second for other bytes, and neither for nil.
func (e *ndjsonEncoder) putValue(textField, base64Field string, value []byte) {
	text, other := value, []byte(nil)
	if !utf8.Valid(value) {
		text, other = nil, value
	}
	e.putField(textField, text, appendEscaped)
	e.putField(base64Field, other, base64.StdEncoding.AppendEncode)
}

func (e *ndjsonEncoder) putField(field string, value []byte, appendEncoded func(dst, src []byte) []byte) {
	e.put(field)
	if value == nil {
		e.put("null")
		return
	}
	e.putString(value, appendEncoded)
}

func (e *ndjsonEncoder) putString(value []byte, appendEncoded func(dst, src []byte) []byte) {
	e.put(`"`)
	for piece := range slices.Chunk(value, pieceBytes) {
		e.buffer = appendEncoded(e.buffer, piece)
		if len(e.buffer) >= batchBytes {
			e.flushAhead()
		}
	}
	e.put(`"`)
}

// appendEscaped appends the inside of a JSON string. The text may end within a character.
func appendEscaped(b, text []byte) []byte {
	const hex, longestEscape = "0123456789abcdef", 6
	n := len(b)
	b = slices.Grow(b, longestEscape*len(text))
	b = b[:cap(b)]
	for i := 0; i < len(text); {
		if i+8 <= len(text) {
			word := binary.LittleEndian.Uint64(text[i:])
			binary.LittleEndian.PutUint64(b[n:], word)
			marks := markEscapes(word)
			if marks == 0 {
				i, n = i+8, n+8
				continue
			}
			plain := bits.TrailingZeros64(marks) / 8
			i, n = i+plain, n+plain
		}
		c := text[i]
		i++
		switch {
		case c > '"' && c != '\\', c == ' ', c == '!':
			b[n] = c
			n++
		case c >= ' ':
			b[n], b[n+1] = '\\', c
			n += 2
		default:
			n += copy(b[n:], []byte{'\\', 'u', '0', '0', hex[c>>4], hex[c&15]})
		}
	}
	return b[:n]
}

// markEscapes sets a bit in the lowest byte that is a control character, quote or backslash, and in no lower one.
func markEscapes(word uint64) uint64 {
	const each = 0x0101010101010101
	borrows := (word - each*' ') | ((word ^ each*'"') - each) | ((word ^ each*'\\') - each)
	return borrows &^ word & (each * 0x80)
}

// flushAhead writes the buffer while the next one is filled. A flush must follow.
func (e *ndjsonEncoder) flushAhead() {
	e.writing.Wait()
	e.buffer, e.spare = e.spare[:0], e.buffer
	e.writing.Go(func() { e.write(e.spare) })
}

func (e *ndjsonEncoder) flush() {
	e.writing.Wait()
	e.write(e.buffer)
	e.buffer = e.buffer[:0]
}

func (e *ndjsonEncoder) write(text []byte) {
	if e.err == nil {
		_, e.err = e.out.Write(text)
	}
}

func (e *ndjsonEncoder) close() error { return e.err }
