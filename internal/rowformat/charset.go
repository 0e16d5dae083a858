package rowformat

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// TextEncoding returns the form of UTF-16 or UTF-32 that input is marked as, or "" if it is to be
// split as it is. charset is what the sender declared, if anything. A byte order mark overrides it.
func TextEncoding(input []byte, charset string) Encoding {
	if marked, _ := markedAs(input); marked != "" || charset == "" {
		return marked
	}
	switch name := Encoding(strings.Replace(strings.ToUpper(strings.ReplaceAll(charset, "-", "")), "UTF", "UTF-", 1)); name {
	case utf16LE, utf16BE, utf32LE, utf32BE:
		return name
	case "UTF-16", "UTF-32":
		// Without a mark the standard order is big-endian, but Windows programs mean little-endian.
		if bytes.HasPrefix(input, []byte("\xff\xfe")) || Sniff(input) == name+"LE" {
			return name + "LE"
		}
		return name + "BE"
	default:
		return ""
	}
}

// markedAs recognises a byte order mark that is followed by text. Binary rows can start with the
// same bytes, so it requires printable characters up to the first ASCII one, such as the line end,
// or for SniffBytes. decided is false if more input could change the result.
func markedAs(head []byte) (_ Encoding, decided bool) {
	var e Encoding
	switch start := string(head[:min(len(head), 4)]); {
	case start == "\xff\xfe\x00\x00":
		e = utf32LE
	case start == "\x00\x00\xfe\xff":
		e = utf32BE
	case strings.HasPrefix(start, "\xff\xfe"):
		e = utf16LE
	case strings.HasPrefix(start, "\xfe\xff"):
		e = utf16BE
	default:
		return "", !slices.Contains([]string{"", "\xff", "\xfe", "\x00", "\x00\x00", "\x00\x00\xfe"}, start)
	}
	for text := e.reader(bytes.NewReader(head[:min(len(head), SniffBytes)])); ; {
		switch r, err := text.readRune(); {
		case errors.Is(err, io.EOF), errors.Is(err, errPartialRune):
			if len(head) < SniffBytes {
				return "", false
			}
			return e, true
		case err == nil && (isASCIIText(uint32(r)) || r == '\x1b'):
			return e, true
		case err != nil, !unicode.IsGraphic(r) && !unicode.Is(unicode.Cf, r):
			return "", true
		}
	}
}

// DecodeText converts input that TextEncoding recognises, and passes on any other. It reads nothing
// before the first Read, and then waits for more only after the start of a byte order mark.
func DecodeText(r io.Reader) io.Reader { return &textReader{Reader: r} }

type textReader struct {
	io.Reader
	opened bool
}

func (t *textReader) Read(p []byte) (int, error) {
	if !t.opened {
		t.opened = true
		head, n := make([]byte, max(len(p), SniffBytes)), 0
		var encoding Encoding
		for decided := false; !decided; {
			more, err := t.Reader.Read(head[n:])
			n += more
			if encoding, decided = markedAs(head[:n]); err != nil {
				t.Reader, decided = failedReader{err}, true
			}
		}
		if t.Reader = io.MultiReader(bytes.NewReader(head[:n]), t.Reader); encoding != "" {
			t.Reader = encoding.ToUTF8(t.Reader)
		}
	}
	return t.Reader.Read(p)
}

// ToUTF8 converts text in e, a form of UTF-16 or UTF-32, and drops a leading byte order mark.
func (e Encoding) ToUTF8(r io.Reader) io.Reader { return e.reader(r) }

func (e Encoding) reader(r io.Reader) *unicodeReader {
	u := &unicodeReader{in: bufio.NewReader(r), encoding: e, order: binary.BigEndian, unitBytes: 2}
	if e == utf16LE || e == utf32LE {
		u.order = binary.LittleEndian
	}
	if e == utf32LE || e == utf32BE {
		u.unitBytes = 4
	}
	return u
}

// unicodeReader converts to UTF-8. Unlike the decoder in x/text it fails on invalid input, where
// replacement characters would make distinct keys equal.
type unicodeReader struct {
	in        *bufio.Reader
	encoding  Encoding
	order     binary.ByteOrder
	unitBytes int
	started   bool
	out       bytes.Buffer
	err       error
}

var (
	errPartialRune = errors.New("the last character is incomplete")
	errInvalidRune = errors.New("a character is invalid")
)

func (u *unicodeReader) Read(p []byte) (int, error) {
	for u.err == nil && u.out.Len() < len(p) && (u.out.Len() == 0 || u.in.Buffered() >= u.unitBytes) {
		var r rune
		if r, u.err = u.readRune(); u.err == nil && (u.started || r != '\ufeff') {
			u.out.WriteRune(r)
		}
		u.started = true
	}
	switch {
	case u.out.Len() > 0:
		return u.out.Read(p)
	case errors.Is(u.err, errPartialRune), errors.Is(u.err, errInvalidRune):
		return 0, fmt.Errorf("not valid %s: %w; use the raw format for binary data", u.encoding, u.err)
	}
	return 0, u.err
}

func (u *unicodeReader) readRune() (rune, error) {
	r, err := u.readUnit()
	switch {
	case err != nil || utf8.ValidRune(r):
		return r, err
	case u.unitBytes == 4:
		return 0, errInvalidRune
	}
	low, err := u.readUnit()
	if r = utf16.DecodeRune(r, low); errors.Is(err, io.EOF) {
		err = errPartialRune
	} else if err == nil && r == utf8.RuneError {
		err = errInvalidRune
	}
	return r, err
}

func (u *unicodeReader) readUnit() (rune, error) {
	b, err := u.in.Peek(u.unitBytes)
	if len(b) > 0 && errors.Is(err, io.EOF) {
		err = errPartialRune
	}
	if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(b))
	if u.unitBytes == 4 {
		r = rune(u.order.Uint32(b))
	}
	_, err = u.in.Discard(u.unitBytes)
	return r, err
}
