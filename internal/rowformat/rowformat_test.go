package rowformat

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/strandline/strandline/segment"
)

// decodeAll feeds input in steps. It describes each row as key=payload@time#txn, and a failure as !line.
func decodeAll(d Decoder, input string, step int) (rows []string) {
	s := d.Splitter()
	for closed := false; ; {
		record, ok, err := s.Next()
		switch {
		case err != nil:
			return append(rows, fmt.Sprint("!", s.Line()))
		case !ok && closed:
			return rows
		case !ok:
			n := min(step, len(input))
			s.Add([]byte(input[:n]))
			if input, closed = input[n:], n == 0; closed {
				s.Close()
			}
			continue
		}
		var row segment.Row
		if ok, err := d.Decode(record.Data, &row); err != nil {
			return append(rows, fmt.Sprint("!", record.Line))
		} else if ok {
			rows = append(rows, describe(d.Key, row))
		}
	}
}

func describe(key []byte, row segment.Row) string {
	text := string(row.Payload)
	if key != nil {
		text = string(key) + "=" + text
	}
	if row.Time != noTime {
		text += fmt.Sprint("@", row.Time)
	}
	if len(row.Txn) > 0 {
		text += "#" + string(row.Txn)
	}
	return text
}

func TestDecode(t *testing.T) {
	const export = `{"stream":"s","epoch":1,"seq":2,"ts":"1970-01-01T00:00:00Z","txn":"t","payload":"p","token":"e1.t1.2"}`
	values, ndjson, keyed := Decoder{Format: JSON}, Decoder{Format: Envelope, Detect: true}, Decoder{Format: Lines, KeyField: "a.b"}
	for _, c := range []struct {
		decoder     Decoder
		input, want string
	}{
		{Decoder{Format: Lines}, utf8BOM + "a\r\n\n\xff", utf8BOM + "a\r||\xff"},
		{Decoder{Format: Raw, Txn: []byte("t")}, "a\n\x00\n", "a\n\x00\n#t"},
		{Decoder{Format: Raw, Txn: []byte("t")}, "", "#t"},
		{values, utf8BOM + "[ {\"a\": \"<]\\\"\"},\r\n[1], 1.50,\"x\",null]\n\n{\n \"b\": \"c d\"\n}{} 7", `{"a": "<]\""}|[1]|1.50|"x"|null|{"b":"c d"}|{}|7`},
		{values, "[1,\n23", "1|!2"},
		{values, "[1,\n]", "1|!2"},
		{values, "[1\n\n2]", "1|!3"},
		{values, "{\n}\n{\"a\":1\n{}\n", "{}|!3"},
		{Decoder{Format: JSON, Detect: true}, export, "!1"},
		{ndjson, utf8BOM + "{\"txn\": 1}\r\n \r\n{\"end\":true}", `{"txn": 1}|{"end":true}`},
		{ndjson, export + "\r\n\n{\"Payload\":\"q\"}\n{\"end\":true}\n", "p@0#t|q"},
		{ndjson, "{\"a\":\r{}}\n{}\r\r{\"b\":1}\r{}\rx", "{\"a\":\r{}}|{}|{\"b\":1}|{}|!6"},
		{keyed, `{"a.b":1}` + "\r" + `{"a.b":2}` + "\r", `1={"a.b":1}|2={"a.b":2}`},
		{Decoder{Format: Lines}, "{}\r{}", "{}\r{}"},
		{ndjson, export + "\n{\"error\":{}}", "p@0#t|!2"},
		{ndjson, "{}\n{\"payload\":\"p\"}", "{}|!2"},
		{ndjson, `{"stream":"stdout","payload":"p"}`, "!1"},
		{ndjson, `{"payload":{}}`, "!1"},
		{Decoder{Format: Envelope, KeyField: "stream", Txn: []byte("u")}, export + "\n" + `{"stream":"z","payload":""}`, "s=p@0#t|z=#u"},
		{keyed, utf8BOM + `{"a":{"b":1e3}}` + "\r\n\n", `1e3={"a":{"b":1e3}}` + "\r"},
		{keyed, `{"a\u002eb":"\u00e9","a":{"b":"y"}}`, `é={"a\u002eb":"\u00e9","a":{"b":"y"}}`},
		{keyed, "\n{\"a.b\":\"caf\xe9\"}", "!2"},
		{keyed, `{"a.b":"\ud83d"}`, "!1"},
		{keyed, `{"a":[{"b":"x"}]}`, "!1"},
		{Decoder{Format: JSON, TimeField: "r.t.s"}, `{"r":{"t.s":1.5}} {"r.t.s":"9999-01-01"}`, `{"r":{"t.s":1.5}}@1500000000|!1`},
	} {
		for _, step := range []int{1, 1000} {
			if got := strings.Join(decodeAll(c.decoder, c.input, step), "|"); got != c.want {
				t.Errorf("%s %q in steps of %d: got %q, want %q", c.decoder.Format, c.input, step, got, c.want)
			}
		}
	}
}

// FuzzJSON compares the splitter and the field lookup with encoding/json.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{`[1,"a\\",{"b":[{}]} ]`, ` {"a" : {"b":"}\""}, "a":1 ,"":[]}`, utf8BOM + "[\n", `{"payload":"a"}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		for _, d := range []Decoder{{Format: JSON, Detect: true}, {Format: Envelope, Detect: true}, {Format: Lines, KeyField: "a.b"}} {
			if slow, whole := decodeAll(d, input, 1), decodeAll(d, input, len(input)); !slices.Equal(slow, whole) {
				t.Fatalf("%s: %q byte by byte, %q at once", d.Format, slow, whole)
			}
		}
		var elements []json.RawMessage
		if json.Unmarshal([]byte(input), &elements) == nil && elements != nil && !strings.Contains(input, "\n") {
			got := decodeAll(Decoder{Format: JSON}, input, 3)
			if !slices.EqualFunc(got, elements, func(a string, b json.RawMessage) bool { return a == string(b) }) {
				t.Fatalf("got %q, want %q", got, elements)
			}
		}
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(input), &object) == nil && utf8.ValidString(input) {
			for name, want := range object {
				if got := lookup([]byte(input), name); !bytes.Equal(got, want) {
					t.Fatalf("field %q is %q, want %q", name, got, want)
				}
			}
		}
	})
}

func compressed(t *testing.T, encoding Encoding, text string) string {
	t.Helper()
	if encoding == zstded {
		return string(zstd.EncodeTo(nil, []byte(text)))
	}
	var out strings.Builder
	w := gzip.NewWriter(&out)
	_, err := io.WriteString(w, text)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestDecodeFile(t *testing.T) {
	const little = "\xff\xfe\xe9\x00\x3d\xd8\x00\xde\n\x00"
	gz, zs := compressed(t, gzipped, "a\n"), compressed(t, zstded, little)
	for input, want := range map[string]string{
		"": "", "\xff": "\xff", utf8BOM + "a": "a", little: "é😀\n", "\xfe\xff\x00a": "a", gz + gz: "a\na\n", zs: "é😀\n",
	} {
		if got, err := io.ReadAll(DecodeFile(strings.NewReader(input))); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", input, got, err, want)
		}
	}
	const hugeWindow = "\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00"
	for _, input := range []string{gz[:3], gz[:len(gz)-1], zs[:len(zs)-1], hugeWindow, little[:5], little[:6], little[:6] + "a\x00", gz + "x", gz + strings.Repeat("\x00", 20)} {
		if got, err := io.ReadAll(DecodeFile(strings.NewReader(input))); err == nil {
			t.Errorf("%q was accepted as %q", input, got)
		}
	}
}

func tarOf(t *testing.T, format tar.Format) string {
	t.Helper()
	var out strings.Builder
	w := tar.NewWriter(&out)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "a", Format: format}), w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestDecodeFileRefusesOtherEncodings(t *testing.T) {
	const bz = "BZh91AY&SY\x63\x3e\xd6\xe2\x00\x00\x00\xc1\x00\x00\x10\x20"
	gz, archive := compressed(t, gzipped, "a\n"), tarOf(t, tar.FormatGNU)
	for _, c := range []struct{ input, name string }{
		{"\xfd7zXZ\x00\x00\x04", "xz"},
		{bz, "bzip2"},
		{"BZh9\x17rE8P\x90\x00\x00\x00\x00", "bzip2"},
		{"PK\x03\x04\n\x00\x00\x00", "zip"},
		{archive, "tar"},
		{"a\x00b\x00c\x00\n\x00", string(wide)},
		{"\x00a\x00\n\x00b\x00\n", string(wide)},
		{"\xff\xfe\x00\x00a\x00\x00\x00", string(wide)},
		{"\x00\x00\xfe\xff\x00\x00\x00a", string(wide)},
		{"a\x00\x00\x00\n\x00\x00\x00", string(wide)},
		{tarOf(t, tar.FormatUSTAR), "tar"},
		{compressed(t, gzipped, archive), "tar inside gzip"},
		{compressed(t, gzipped, gz), "gzip inside gzip"},
		{compressed(t, zstded, bz), "bzip2 inside zstd"},
	} {
		got, err := io.ReadAll(DecodeFile(iotest.OneByteReader(strings.NewReader(c.input))))
		if len(got) > 0 || !errors.Is(err, errUndecodable) || !strings.Contains(err.Error(), c.name+";") {
			t.Errorf("%s: got %q, %v", c.name, got, err)
		}
	}
	for _, text := range []string{"BZh91AY&SY starts a bzip2 file\n", "PK is a key\n", strings.Repeat("m", tarMagicOffset) + "ustar  and more\n"} {
		if got, err := io.ReadAll(DecodeFile(strings.NewReader(text))); err != nil || string(got) != text {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestDecodeFileDoesNotDelayAShortLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const line = "the first line\n"
		idle, w := io.Pipe()
		defer func() { _ = w.Close() }() // it cannot fail
		if n, err := DecodeFile(io.MultiReader(strings.NewReader(line), idle)).Read(make([]byte, 100)); n != len(line) || err != nil {
			t.Errorf("read %d bytes, %v", n, err)
		}
	})
}

func FuzzIsIndentedJSON(f *testing.F) {
	f.Add("[\n1")
	f.Fuzz(func(t *testing.T, input string) {
		if IsIndentedJSON([]byte(input)) && !strings.Contains(input, "\n") {
			t.Fatalf("%q is one line", input)
		}
	})
}

func TestIsIndentedJSON(t *testing.T) {
	for want, inputs := range map[bool][]string{
		true:  {"{\n \"a\": 1\n}\n{\n", utf8BOM + "\r\n[\r\n\t{", "[ {\n \"a\" : 1\n} ]", "[{\"a\":1},\n{\"a\":2}]", "[\n" + strings.Repeat(" \"long\",\n", IndentedBytes)},
		false: {"", "{\n", "{}\n{}\n", "[1]\n[2]\n", "{},\n{},\n", "[INFO] got {\n \"a\": 1\n}", "[2026-01-02] a,\nb", "[1] a,\nb", "{\n int a;\n}", "{\"cut\":1,\n{\"a\":1}\n"},
	} {
		for _, input := range inputs {
			if IsIndentedJSON([]byte(input)) != want {
				t.Errorf("%.40q: want %t", input, want)
			}
		}
	}
}

// BenchmarkKeyField compares the lookup with decoding into a map.
func BenchmarkKeyField(b *testing.B) {
	line := []byte(`{"time":"2026-01-02T15:04:05.123Z","level":"info","user":"u-4711","http":{"method":"GET","status":200},"msg":"` + strings.Repeat("word ", 18) + `"}`)
	b.Run("lookup", func(b *testing.B) {
		b.ReportAllocs()
		d := Decoder{Format: Lines, KeyField: "user"}
		var row segment.Row
		for b.Loop() {
			if _, err := d.Decode(line, &row); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("map", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			var object map[string]json.RawMessage
			var key string
			if err := json.Unmarshal(line, &object); err != nil {
				b.Fatal(err)
			}
			if err := json.Unmarshal(object["user"], &key); err != nil {
				b.Fatal(err)
			}
		}
	})
}
