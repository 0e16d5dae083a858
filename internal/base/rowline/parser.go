package rowline

import (
	"bytes"
	"encoding/base64"
	"math"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// Row is a parsed line. It shares no bytes with the line.
type Row struct {
	Stream  string
	Epoch   uint32
	Seq     uint64
	Time    int64 // in Unix nanoseconds
	Payload []byte
	Token   string // empty if the line has none
}

// Parser parses the lines of one response. The zero value is ready for use.
type Parser struct {
	name   []byte // scratch
	stream string // of the last row, which the next one usually shares
}

// Parse accepts a row without a transaction ID or Kafka attributes, with its members in the order
// in which a server writes them. The text has no line break.
func (l *Parser) Parse(text []byte) (r Row, ok bool) {
	p := lineParser{rest: text}
	l.name = p.text(`{"stream":"`, l.name)
	epoch, seq := p.number(`,"epoch":`), p.number(`,"seq":`)
	var at time.Time
	timeErr := at.UnmarshalText(p.literal(`,"ts":"`))
	switch {
	case p.failed, timeErr != nil, epoch > math.MaxUint32:
		return r, false
	case p.at(`,"payload":"`):
		r.Payload = p.text(`,"payload":"`, nil)
	default:
		r.Payload = p.binary(`,"payload_base64":"`)
	}
	if p.at(`,"token":"`) {
		r.Token = string(p.text(`,"token":"`, nil))
	}
	if p.failed || string(p.rest) != "}" {
		return r, false
	}
	if l.stream != string(l.name) {
		l.stream = string(l.name)
	}
	r.Stream, r.Epoch, r.Seq, r.Time = l.stream, uint32(epoch), seq, at.UnixNano()
	return r, true
}

// lineParser takes members off the front of a line. Each method takes the text that precedes the
// value. After a failure, the results are meaningless.
type lineParser struct {
	rest   []byte
	failed bool
}

func (p *lineParser) fail() { p.rest, p.failed = nil, true }

func (p *lineParser) at(prefix string) bool {
	return len(p.rest) >= len(prefix) && string(p.rest[:len(prefix)]) == prefix
}

func (p *lineParser) skip(prefix string) {
	if !p.at(prefix) {
		p.fail()
		return
	}
	p.rest = p.rest[len(prefix):]
}

// number reads a positive integer.
func (p *lineParser) number(prefix string) (n uint64) {
	const maxDigits = 19 // more could overflow
	p.skip(prefix)
	i := 0
	for ; i < len(p.rest) && p.rest[i]-'0' <= 9; i++ {
		n = 10*n + uint64(p.rest[i]-'0')
	}
	if i == 0 || i > maxDigits || p.rest[0] == '0' {
		p.fail()
		return 0
	}
	p.rest = p.rest[i:]
	return n
}

// literal returns the bytes up to the next quote, for the caller to validate.
func (p *lineParser) literal(prefix string) []byte {
	p.skip(prefix)
	value, rest, closed := bytes.Cut(p.rest, []byte{'"'})
	p.rest, p.failed = rest, !closed
	return value
}

func (p *lineParser) binary(prefix string) []byte {
	text := p.literal(prefix)
	value, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	if err != nil || base64.StdEncoding.EncodedLen(len(value)) != len(text) { // the decoder skips line breaks
		p.fail()
	}
	return value
}

// shortEscapes maps the character after a backslash to its meaning. It is constant.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// text decodes a string, into dst if that is large enough.
func (p *lineParser) text(prefix string, dst []byte) []byte {
	p.skip(prefix)
	in := p.rest
	if cap(dst) < len(in) {
		dst = make([]byte, len(in))
	}
	dst = dst[:len(in)] // no escape is shorter than its meaning
	for i, n := 0, 0; i < len(in); {
		switch c := in[i]; {
		case c >= ' ' && c != '"' && c != '\\':
			dst[n] = c
			i, n = i+1, n+1
		case c == '\\' && i+1 < len(in) && shortEscapes[in[i+1]] != 0:
			dst[n] = shortEscapes[in[i+1]]
			i, n = i+2, n+1
		case c == '"' && utf8.Valid(in[:i]):
			p.rest = in[i+1:]
			return dst[:n]
		default:
			r, ok := unicodeEscape(in[i:])
			if !ok {
				p.fail()
				return nil
			}
			i, n = i+unicodeEscapeBytes, n+utf8.EncodeRune(dst[n:], r)
		}
	}
	p.fail()
	return nil
}

const unicodeEscapeBytes = len(`\u0000`)

// unicodeEscape refuses surrogates, which a server does not write.
func unicodeEscape(b []byte) (_ rune, ok bool) {
	if len(b) < unicodeEscapeBytes || string(b[:2]) != `\u` {
		return 0, false
	}
	code, err := strconv.ParseUint(string(b[2:unicodeEscapeBytes]), 16, 16)
	return rune(code), err == nil && !utf16.IsSurrogate(rune(code))
}
