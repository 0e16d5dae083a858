package rowformat

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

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
	utf32LE Encoding = "UTF-32LE"
	utf32BE Encoding = "UTF-32BE"

	// These are recognised but not decoded.
	xz     Encoding = "xz"
	bzip2  Encoding = "bzip2"
	zipped Encoding = "zip"
	tarred Encoding = "tar"

	// SniffBytes is how much of the input Sniff uses. The signature of tar ends there.
	SniffBytes     = tarMagicOffset + 8
	tarMagicOffset = 257
	// asciiBytes must be ASCII characters to recognise UTF-16 or UTF-32 without a byte order mark.
	asciiBytes = 8
	// maxZstdWindow is also the default limit of the zstd command.
	maxZstdWindow = 128 << 20
)

// Sniff recognises an encoding by the start of the input, or returns "". UTF-16 without a byte
// order mark must start with four ASCII characters, and UTF-32 with two. Every signature includes
// a control character or invalid UTF-8, so ordinary text matches none.
func Sniff(head []byte) Encoding {
	has := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	switch {
	case has("\x1f\x8b\x08"):
		return gzipped
	case has("\x28\xb5\x2f\xfd"), has("\x50\x2a\x4d\x18"): // pzstd starts with a skippable frame
		return zstded
	case has("\xfd7zXZ\x00"):
		return xz
	case isBzip2(head):
		return bzip2
	case has("PK\x03\x04"), has("PK\x05\x06"), has("PK\x07\x08"):
		return zipped
	case has("\xff\xfe\x00\x00"), isASCII32(head, binary.LittleEndian):
		return utf32LE
	case has("\x00\x00\xfe\xff"), isASCII32(head, binary.BigEndian):
		return utf32BE
	case has("\xff\xfe"), isASCII16(head, binary.LittleEndian):
		return utf16LE
	case has("\xfe\xff"), isASCII16(head, binary.BigEndian):
		return utf16BE
	case isTar(head):
		return tarred
	}
	return ""
}

// Converter returns a shell command that prints FILE as text, or "" if DecodeFile decodes e itself.
func (e Encoding) Converter() string {
	switch e {
	case xz, bzip2:
		return string(e) + " -dc FILE"
	case zipped:
		return "unzip -p FILE"
	case tarred:
		return "tar -xOf FILE"
	default:
		return ""
	}
}

// isBzip2 looks past the magic numbers, which are printable. Byte 14 holds the high bits of an
// offset into a block of at most 900,000 bytes, so it is at most 6. An empty file has no block.
func isBzip2(head []byte) bool {
	if len(head) < 14 || string(head[:3]) != "BZh" {
		return false
	}
	magic := string(head[4:10])
	return magic == "\x17rE8P\x90" || magic == "1AY&SY" && len(head) > 14 && head[14] <= 6
}

// isTar recognises the POSIX and GNU headers.
func isTar(head []byte) bool {
	if len(head) < SniffBytes {
		return false
	}
	magic := string(head[tarMagicOffset:SniffBytes])
	return magic == "ustar\x0000" || magic == "ustar  \x00"
}

func isASCIIText(c uint32) bool { return c <= '~' && (c >= ' ' || isSpace(byte(c))) }

func isASCII32(head []byte, order binary.ByteOrder) bool {
	return len(head) >= asciiBytes && isASCIIText(order.Uint32(head)) && isASCIIText(order.Uint32(head[4:]))
}

func isASCII16(head []byte, order binary.ByteOrder) bool {
	if len(head) < asciiBytes {
		return false
	}
	for i := 0; i < asciiBytes; i += 2 {
		if !isASCIIText(uint32(order.Uint16(head[i:]))) {
			return false
		}
	}
	return true
}

// DecodeFile removes one layer of compression, converts UTF-16 and UTF-32 to UTF-8 and drops a leading byte
// order mark. It streams, in bounded memory, and reads nothing before the first Read, which fails
// if the file has any other encoding that Sniff recognises.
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
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, errUndecodable) && f.compression != "":
		err = fmt.Errorf("read %s data: %w", f.compression, err)
	}
	return n, err
}

func (f *fileReader) open() (err error) {
	switch encoding := Sniff(f.peek()); encoding {
	case gzipped:
		f.compression = encoding
		members := &gzipReader{in: bufio.NewReader(f.Reader)}
		f.Reader, err = members, members.nextMember()
	case zstded: // with a concurrency of 1 it has no goroutines to close
		f.compression = encoding
		f.Reader, err = zstd.NewReader(f.Reader, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
	default:
	}
	if err != nil {
		f.Reader = failedReader{err}
		return err
	}
	switch encoding := Sniff(f.peek()); encoding {
	case "":
	case utf16LE, utf16BE, utf32LE, utf32BE:
		f.Reader = encoding.ToUTF8(f.Reader)
		return nil
	default:
		err = undecodable(encoding, f.compression)
		f.Reader = failedReader{err}
		return err
	}
	if bytes.HasPrefix(f.peek(), []byte(utf8BOM)) {
		_, err = io.CopyN(io.Discard, f.Reader, int64(len(utf8BOM)))
	}
	return err
}

var errUndecodable = errors.New("--file does not decode")

// undecodable describes a file that is still encoded after its compression, if any, is removed.
func undecodable(encoding, compression Encoding) error {
	name, command := string(encoding), encoding.Converter()
	if compression != "" {
		name += " inside " + string(compression)
		if encoding != tarred { // tar decompresses by itself
			command = string(compression) + " -dc < FILE"
		}
	}
	return fmt.Errorf("%w %s; pipe the output of %q into --file -, or use --format raw to store the file as one row", errUndecodable, name, command)
}

// peek returns the start of the input. Later reads return it again, followed by any error. It does
// not wait for SniffBytes after a line end or a signature, which would delay a slow pipe.
func (f *fileReader) peek() []byte {
	in := bufio.NewReader(f.Reader)
	head, err := in.Peek(asciiBytes)
	for err == nil && len(head) < SniffBytes && (in.Buffered() > len(head) || bytes.IndexByte(head, '\n') < 0 && Sniff(head) == "") {
		head, err = in.Peek(len(head) + 1)
	}
	if f.Reader = in; err != nil {
		f.Reader = io.MultiReader(bytes.NewReader(head), failedReader{err})
	}
	return head
}

// gzipReader reads concatenated members. Like gzip(1), it ignores zero padding after the last one.
type gzipReader struct {
	in     *bufio.Reader
	member gzip.Reader
	ended  bool // the current member is read and verified
}

func (g *gzipReader) nextMember() error {
	err := g.member.Reset(g.in)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	g.member.Multistream(false)
	g.ended = false
	return err
}

func (g *gzipReader) Read(p []byte) (int, error) {
	for {
		if g.ended {
			if err := g.afterMember(); err != nil {
				return 0, err
			}
		}
		n, err := g.member.Read(p)
		if g.ended = errors.Is(err, io.EOF); !g.ended {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
	}
}

// afterMember starts the next member, or returns io.EOF if nothing but padding is left.
func (g *gzipReader) afterMember() error {
	next, err := g.in.Peek(1)
	if err != nil {
		return err
	}
	if next[0] != 0 {
		return g.nextMember()
	}
	for {
		if c, err := g.in.ReadByte(); err != nil {
			return err
		} else if c != 0 {
			return errors.New("unexpected data after the zero padding; check the file with gzip -t")
		}
	}
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }
