package rowformat

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/strandline/strandline/internal/base/textfile"
)

// Encoding is a compression or character encoding of a file.
type Encoding string

const (
	gzipped     Encoding = "gzip"
	zstded      Encoding = "zstd"
	markedUTF16 Encoding = "UTF-16"

	// These are recognised but not decoded.
	xz     Encoding = "xz"
	bzip2  Encoding = "bzip2"
	zipped Encoding = "zip"
	tarred Encoding = "tar"
	wide   Encoding = "UTF-32, or UTF-16 without a byte order mark"

	// SniffBytes is how much of the input Sniff uses. The signature of tar ends there.
	SniffBytes     = tarMagicOffset + 8
	tarMagicOffset = 257
	// shortSignatureBytes covers the signatures that can contain a line end.
	shortSignatureBytes = 8
	// maxZstdWindow is also the default limit of the zstd command.
	maxZstdWindow = 128 << 20
)

// wideStart matches eight bytes of ASCII text in UTF-16 or UTF-32.
var wideStart = regexp.MustCompile(`^(([\s!-~]\x00){4}|(\x00[\s!-~]){4}|([\s!-~]\x00{3}){2}|(\x00{3}[\s!-~]){2})`)

// Sniff recognises input whose lines would be useless as rows by its start, or returns "". Every
// signature includes a control character or invalid UTF-8, so ordinary text matches none.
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
	case has("\xff\xfe\x00\x00"), has("\x00\x00\xfe\xff"), isWide(head):
		return wide
	case textfile.HasUTF16Mark(head):
		return markedUTF16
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
	case wide:
		return "iconv -f ENCODING -t UTF-8 FILE"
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

// isWide spares ordinary text the regular expression, because every request is checked.
func isWide(head []byte) bool {
	return bytes.IndexByte(head[:min(len(head), 2)], 0) >= 0 && wideStart.Match(head)
}

// DecodeFile removes one layer of compression, and applies a byte order mark. It streams, in bounded
// memory, and reads nothing before the first Read, which fails if the file has any other encoding
// that Sniff recognises.
func DecodeFile(r io.Reader) io.Reader { return textfile.NewReader(&fileReader{Reader: r}) }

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
		err = fmt.Errorf("read %s data: %w; check the file with %[1]s -t, or pipe it through %[1]s -dc", f.compression, err)
	}
	return n, err
}

func (f *fileReader) open() (err error) {
	switch encoding := Sniff(f.peek()); encoding {
	case gzipped:
		f.compression = encoding
		f.Reader, err = gzip.NewReader(f.Reader)
	case zstded: // with a concurrency of 1 it has no goroutines to close
		f.compression = encoding
		f.Reader, err = zstd.NewReader(f.Reader, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
	default:
	}
	if err != nil {
		f.Reader = failedReader{err}
		return err
	}
	if encoding := Sniff(f.peek()); encoding != "" && encoding != markedUTF16 {
		err = undecodable(encoding, f.compression)
		f.Reader = failedReader{err}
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
	head, err := in.Peek(shortSignatureBytes)
	for err == nil && len(head) < SniffBytes && (in.Buffered() > len(head) || bytes.IndexByte(head, '\n') < 0 && Sniff(head) == "") {
		head, err = in.Peek(len(head) + 1)
	}
	if f.Reader = in; err != nil {
		f.Reader = io.MultiReader(bytes.NewReader(head), failedReader{err})
	}
	return head
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// ErrNUL means that input which was not declared to be binary has a NUL byte. Callers add the advice.
var ErrNUL = errors.New("it has a NUL byte, so the input is probably binary, or UTF-16 without a byte order mark")

// LineWithNUL returns the number of the first line of text that has a NUL byte, from 1, or 0.
func LineWithNUL(text []byte) int {
	at := bytes.IndexByte(text, 0)
	if at < 0 {
		return 0
	}
	return 1 + bytes.Count(text[:at], []byte{'\n'})
}
