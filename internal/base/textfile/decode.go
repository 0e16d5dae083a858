package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding means that input is in an encoding that is not read.
var ErrEncoding = errors.New("the text is not UTF-8, or valid UTF-16 with a byte order mark")

// convertAdvice ends every error of the kind ErrEncoding.
const convertAdvice = "save it as UTF-8, or convert it with iconv -f ENCODING -t UTF-8"

// NewReader drops a leading byte order mark, and converts marked UTF-16 to UTF-8. All other bytes
// pass unchanged. It reads nothing before the first Read.
func NewReader(r io.Reader) io.Reader { return &reader{Reader: r} }

// MayHaveMark is false if NewReader certainly would not change input that starts like this.
func MayHaveMark(head []byte) bool { return len(head) > 0 && head[0] >= 0xef }

// HasUTF16Mark reports whether NewReader would convert input that starts like this.
func HasUTF16Mark(head []byte) bool {
	return bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff"))
}

// reader spares ordinary input the decoder, which reads 4 KiB at a time and would hold back a
// first line of less than three bytes.
type reader struct {
	io.Reader
	opened bool
}

func (r *reader) Read(p []byte) (int, error) {
	if r.opened {
		return r.Reader.Read(p)
	}
	in := bufio.NewReaderSize(r.Reader, len(p))
	head, err := in.Peek(1)
	if err != nil {
		return 0, err
	}
	r.Reader, r.opened = in, true
	if MayHaveMark(head) {
		r.Reader = transform.NewReader(in, &exact{Transformer: unicode.BOMOverride(transform.Nop)})
	}
	return r.Reader.Read(p)
}

// exact fails where the decoder would change UTF-16 silently: it replaces an invalid character, which
// can make distinct keys equal, and it takes UTF-32LE for UTF-16 with a NUL after each character.
type exact struct {
	transform.Transformer
	offset  int // of the next input
	isUTF16 bool
}

func (e *exact) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = e.Transformer.Transform(dst, src, atEOF)
	at := 0
	if e.offset == 0 && HasUTF16Mark(src) {
		e.isUTF16, at = true, 2
	}
	start := e.offset
	e.offset += nSrc
	if !e.isUTF16 {
		return nDst, nSrc, err
	}
	for i, r := range string(dst[:nDst]) {
		replaced := r == utf8.RuneError && !startsWithReplacement(src[at:])
		if replaced || r == 0 {
			return i, at, fmt.Errorf("%w (at byte %d); %s", ErrEncoding, start+at, convertAdvice)
		}
		at += 2 * utf16.RuneLen(r)
	}
	return nDst, nSrc, err
}

// startsWithReplacement reports whether UTF-16 of either byte order itself has U+FFFD here.
func startsWithReplacement(units []byte) bool {
	return bytes.HasPrefix(units, []byte("\xfd\xff")) || bytes.HasPrefix(units, []byte("\xff\xfd"))
}
