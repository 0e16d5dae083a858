package rowformat

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Encoding is a compression or character encoding of a file.
type Encoding string

const (
	gzipped Encoding = "gzip"
	zstded  Encoding = "zstd"
	utf16LE Encoding = "UTF-16LE"
	utf16BE Encoding = "UTF-16BE"

	// SniffBytes is how much of the input Sniff uses.
	SniffBytes = 8
	// maxZstdWindow is also the default limit of the zstd command.
	maxZstdWindow = 128 << 20
)

// Sniff recognises an encoding by the start of the input, or returns "". UTF-16 without a byte
// order mark must start with four ASCII characters.
func Sniff(head []byte) Encoding {
	has := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	switch {
	case has("\x1f\x8b\x08"):
		return gzipped
	case has("\x28\xb5\x2f\xfd"), has("\x50\x2a\x4d\x18"): // pzstd starts with a skippable frame
		return zstded
	case has("\xff\xfe") && !has("\xff\xfe\x00\x00"), isASCII16(head, binary.LittleEndian):
		return utf16LE
	case has("\xfe\xff"), isASCII16(head, binary.BigEndian):
		return utf16BE
	}
	return ""
}

func isASCII16(head []byte, order binary.ByteOrder) bool {
	if len(head) < SniffBytes {
		return false
	}
	for i := 0; i < SniffBytes; i += 2 {
		if c := order.Uint16(head[i:]); c > '~' || c < ' ' && !isSpace(byte(c)) {
			return false
		}
	}
	return true
}

// DecodeFile removes one layer of compression, converts UTF-16 to UTF-8 and drops a leading byte
// order mark. It streams, in bounded memory, and reads nothing before the first Read.
func DecodeFile(r io.Reader) io.Reader { return &fileReader{Reader: r} }

type fileReader struct {
	io.Reader
	opened      bool
	compression Encoding
}

func (f *fileReader) Read(p []byte) (n int, err error) {
	if !f.opened {
		f.opened, err = true, f.open()
	}
	if err == nil {
		n, err = f.Reader.Read(p)
	}
	switch {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		err = fmt.Errorf("the zstd window is larger than %d MiB; pipe the file through zstd -dc --long=31", maxZstdWindow>>20)
	case err != nil && !errors.Is(err, io.EOF) && f.compression != "":
		err = fmt.Errorf("read %s data: %w", f.compression, err)
	}
	return n, err
}

func (f *fileReader) open() (err error) {
	switch encoding := Sniff(f.peek()); encoding {
	case gzipped:
		f.compression = encoding
		if f.Reader, err = gzip.NewReader(f.Reader); errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
	case zstded: // with a concurrency of 1 it has no goroutines to close
		f.compression = encoding
		f.Reader, err = zstd.NewReader(f.Reader, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
	default:
	}
	if err != nil {
		f.Reader = failedReader{err}
		return err
	}
	switch Sniff(f.peek()) {
	case utf16LE:
		f.Reader = &utf16Reader{in: bufio.NewReader(f.Reader), order: binary.LittleEndian}
	case utf16BE:
		f.Reader = &utf16Reader{in: bufio.NewReader(f.Reader), order: binary.BigEndian}
	default:
	}
	if bytes.HasPrefix(f.peek(), []byte(utf8BOM)) {
		_, err = io.CopyN(io.Discard, f.Reader, int64(len(utf8BOM)))
	}
	return err
}

// peek returns the start of the input. Later reads return it again, followed by any error.
func (f *fileReader) peek() []byte {
	in := bufio.NewReader(f.Reader)
	head, err := in.Peek(SniffBytes)
	if f.Reader = in; err != nil {
		f.Reader = io.MultiReader(bytes.NewReader(head), failedReader{err})
	}
	return head
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// utf16Reader converts to UTF-8. Unlike the decoder in x/text it fails on invalid input, where
// replacement characters would make distinct keys equal.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	out   bytes.Buffer
	err   error
}

var errUTF16 = errors.New("not valid UTF-16: a character is incomplete")

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && u.out.Len() < len(p) && (u.out.Len() == 0 || u.in.Buffered() > 0) {
		var r rune
		if r, u.err = u.readRune(); u.err == nil {
			u.out.WriteRune(r)
		}
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) readRune() (rune, error) {
	r, err := u.readUnit()
	if err != nil || !utf16.IsSurrogate(r) {
		return r, err
	}
	low, err := u.readUnit()
	if r = utf16.DecodeRune(r, low); errors.Is(err, io.EOF) || err == nil && r == utf8.RuneError {
		err = errUTF16
	}
	return r, err
}

func (u *utf16Reader) readUnit() (rune, error) {
	b, err := u.in.Peek(2)
	if len(b) == 1 && errors.Is(err, io.EOF) {
		err = errUTF16
	}
	if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(b))
	_, err = u.in.Discard(2)
	return r, err
}
