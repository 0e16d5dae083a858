package textfile

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"unicode/utf16"
	"unicode/utf8"
)

func TestNewReader(t *testing.T) {
	const binary = "\xff\x00\xfe\r\n"
	for input, want := range map[string]string{
		"":                                 "",
		"\xff":                             "\xff",
		"caf\xe9":                          "caf\xe9",
		binary:                             binary,
		"\ufeff" + binary:                  binary,
		"\xff\xfe\xe9\x00\x3d\xd8\x00\xde": "é😀",
		"\xfe\xff\x00a\xff\xfd\x00\n":      "a\ufffd\n",
		"\xff\xfe" + strings.Repeat("\x3d\xd8\x00\xde\xfd\xff", 3000): strings.Repeat("😀\ufffd", 3000),
	} {
		for _, r := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
			if got, err := io.ReadAll(NewReader(r)); err != nil || string(got) != want {
				t.Errorf("%.40q: got %.40q, %v; want %.40q", input, got, err, want)
			}
		}
	}
}

func TestDecodeNamesThePlace(t *testing.T) {
	for name, c := range map[string]struct{ input, line, offset string }{
		"truncated":       {"\xff\xfea\x00\r\x00b", "line 2", "byte 6"},
		"lone surrogate":  {"\xfe\xff" + strings.Repeat("\x00\n", 5000) + "\xd8\x3d\x00a", "line 5001", "byte 10002"},
		"UTF-32LE":        {"\xff\xfe\x00\x00a\x00\x00\x00", "line 1", "byte 2"},
		"UTF-32BE":        {"\x00\x00\xfe\xff\x00\x00\x00a", "line 1", ""},
		"unmarked UTF-16": {"a\x00\n\x00", "line 1", ""},
	} {
		_, err := Decode([]byte(c.input))
		if !errors.Is(err, ErrEncoding) {
			t.Fatalf("%s: got %v", name, err)
		}
		for _, want := range []string{c.line, c.offset, "iconv"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v lacks %q", name, err, want)
			}
		}
	}
}

func TestNewReaderDoesNotDelayAShortLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		idle, w := io.Pipe()
		defer func() { _ = w.Close() }() // it cannot fail
		if n, err := NewReader(io.MultiReader(strings.NewReader("a\n"), idle)).Read(make([]byte, 100)); n != 2 || err != nil {
			t.Errorf("read %d bytes, %v", n, err)
		}
	})
}

// Whatever is converted can be converted back, so no character was replaced.
func FuzzUTF16(f *testing.F) {
	for _, seed := range []string{"\x00a\xd8\x3d\xde\x00", "\xde\x00\xde\x00", "\xff\xfd\xd8\x3d", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader("\xfe\xff" + input))))
		var back []byte
		for _, unit := range utf16.Encode([]rune(string(got))) {
			back = append(back, byte(unit>>8), byte(unit))
		}
		if !utf8.Valid(got) || !strings.HasPrefix(input, string(back)) || (err == nil) != (len(back) == len(input)) {
			t.Fatalf("%q became %q, %v", input, got, err)
		}
	})
}
