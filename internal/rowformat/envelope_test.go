package rowformat

import (
	"bytes"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestWrongJSONTypeNamesTheField(t *testing.T) {
	for line, want := range map[string]string{`{"payload":{}}`: `"payload"`, `{"payload":"","txn":1}`: `"txn"`, `[1]`: "object"} {
		err := decodeLine([]byte(line), &segment.Row{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error naming %s", line, err, want)
		}
	}
}

// FuzzPlainLine: what plainLine takes, decodeLine takes for the same; what it does not
// take, it leaves as it was.
func FuzzPlainLine(f *testing.F) {
	for _, s := range []string{
		`{"payload":"a"}`, `{ "payload" : "a\nb\u00e4\/" , "ts":"2026-01-02T03:04:05.6+01:00", "txn":"t" } `, `{"payload_base64":"/wA=","txn_base64":"/w=="}`,
		`{"payload":"a","payload":"b"}`, `{"Payload":"a"}`, `{"payload":"\ud83d\ude00"}`, `{"payload":"a",}`, `{"payload":"a"}x`, `{"payload":null}`, `{"payload":"a","ts":"1677-09-21T00:12:43.145224192Z"}`,
		`{"payload_base64":"*"}`, "{\"payload\":\"\x01\"}", `{"payload":"\u12"}`, `{"payload":"\x"}`, `{"payload":"a","ts":"x"}`, `{}`, ``,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		if bytes.IndexByte(line, '\n') >= 0 {
			return // no line
		}
		want := segment.Row{Time: noTime}
		err := decodeLine(bytes.Clone(line), &want)
		got, given := segment.Row{Time: noTime}, bytes.Clone(line)
		if !plainLine(given, &got) {
			if !bytes.Equal(given, line) || got.Time != noTime || got.Payload != nil || got.Txn != nil {
				t.Fatalf("%q was refused, and is %q and %+v now", line, given, got)
			}
			return
		}
		if err != nil {
			t.Fatalf("%q is taken for %+v, and is refused: %v", line, got, err)
		}
		if !bytes.Equal(got.Payload, want.Payload) || !bytes.Equal(got.Txn, want.Txn) || got.Time != want.Time {
			t.Fatalf("%q: %+v, want %+v", line, got, want)
		}
	})
}

// BenchmarkLineIn is a row as it comes: read by plainLine, and by encoding/json as all others.
func BenchmarkLineIn(b *testing.B) {
	line := []byte(`{"payload":"` + strings.Repeat("0123456789", 20) + `"}`)
	for name, read := range map[string]func([]byte, *segment.Row) bool{
		"plain": plainLine,
		"json":  func(line []byte, row *segment.Row) bool { return decodeLine(line, row) == nil },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				var row segment.Row
				if !read(line, &row) {
					b.Fatal("refused")
				}
			}
		})
	}
}
