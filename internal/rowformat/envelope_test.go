package rowformat

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestWrongJSONTypeNamesTheField(t *testing.T) {
	for line, want := range map[string]string{`{"payload":{}}`: `"payload"`, `{"payload":"","txn":1}`: `"txn"`, `[1]`: "object"} {
		err := new(Decoder).decodeLine([]byte(line), &segment.Row{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error naming %s", line, err, want)
		}
	}
}

func TestEnvelopeTimeForms(t *testing.T) {
	const at = 1600000000e9
	for ts, want := range map[string]int64{
		`"2020-09-13 12:26:40Z"`: at, `"2020-09-13T12:26:40+0000"`: at, `1600000000`: at, `"1600000000000"`: at, `"2020-09-13 12:26:40"`: at, `null`: noTime,
	} {
		d := Decoder{Format: Envelope}
		var row segment.Row
		_, err := d.Decode([]byte(`{"ts": `+ts+` ,"payload":"p"}`), &row)
		if err != nil || row.Time != want || d.AssumedUTC != strings.HasSuffix(ts, `40"`) {
			t.Errorf("%s: got %d, %v, assumed UTC %v", ts, row.Time, err, d.AssumedUTC)
		}
	}
	for _, ts := range []string{`"yesterday"`, `""`, `true`, `{}`} {
		if err := new(Decoder).decodeLine([]byte(`{"payload":"p","ts":`+ts+`}`), &segment.Row{}); err == nil || !strings.Contains(err.Error(), `"ts"`) {
			t.Errorf("%s: got %v, want an error naming ts", ts, err)
		}
	}
}

func TestErrNeedsJSON(t *testing.T) {
	envelopes, timed := Decoder{Format: Envelope}, Decoder{Format: Lines, TimeField: "t"}
	for _, c := range []struct {
		decoder Decoder
		line    string
		want    bool
	}{
		{envelopes, `[`, true},
		{envelopes, `[{"payload":"p"}]`, true},
		{envelopes, `{"payload":"p","x":1}`, true},
		{envelopes, `{"payload":"p"`, false},
		{timed, `[`, true},
		{timed, `[{"t":1},`, true},
		{timed, `{`, true},
		{timed, `[INFO] started`, false},
		{timed, `{"a":1}`, false},
		{Decoder{Format: JSON, TimeField: "t"}, `[1]`, false},
	} {
		if _, err := c.decoder.Decode([]byte(c.line), &segment.Row{}); err == nil || errors.Is(err, ErrNeedsJSON) != c.want {
			t.Errorf("%s %s: got %v", c.decoder.Format, c.line, err)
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
		err := new(Decoder).decodeLine(bytes.Clone(line), &want)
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
		"json":  func(line []byte, row *segment.Row) bool { return new(Decoder).decodeLine(line, row) == nil },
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
