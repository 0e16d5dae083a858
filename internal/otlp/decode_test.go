package otlp

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/localtier"
)

// inScope returns a JSON request with the records, which belong to the default stream.
func inScope(records ...string) string {
	return `{"resourceLogs":[{"scopeLogs":[{"logRecords":[` + strings.Join(records, ",") + `]}]}]}`
}

func said(text string) string { return fmt.Sprintf(`{"body":{"stringValue":%q}}`, text) }

func field(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

func TestJSONBodyIsStoredWholeOrRefused(t *testing.T) {
	a, b, c := inScope(said("a")), inScope(said("b")), inScope(said("c"))
	for body, want := range map[string]struct{ stored, message string }{
		a + "\n" + b + "\r\n\n" + c + "\n": {stored: "[a b c]"},
		"\xef\xbb\xbf" + a + b + "{}" + c:  {stored: "[a b c]"},
		"[" + a + ", " + b + "]":           {stored: "[a b]"},
		a[:len(a)-1] + "," + b[1:]:         {stored: "[a b]"},
		`{"":0,` + a[1:]:                   {"[a]", `field ""`},
		`{"resourceSpans":[{}],` + a[1:]:   {"[a]", "resourceSpans"},
		strings.NewReplacer("scopeLogs", "deprecatedScopeLogs", "resourceLogs", "resource_logs").Replace(a): {stored: "[a]"},
		inScope(said("a"), `{"":null,"body":{}}`, said("c")):                                                {"[a c]", "record 2"},
		inScope(said("a"), "{\"timeUnixNano\":\"\xff\"}", "7"):                                              {"[a]", "record 2"},

		a + "\n" + b[:len(b)-1]:              {"[]", "line 2"},
		a + "}":                              {"[]", "line 1"},
		a + "\nmore":                         {"[]", "line 2"},
		"[" + a + ",7]":                      {"[]", "element 2"},
		a + `{"logs":[{"text":"hello"}]}`:    {"[]", "request 2"},
		a + `{"resourceLogs":{}}`:            {"[]", "must be an array"},
		`{"resource":{},"body":"misplaced"}`: {"[]", "unknown field"},
		"":                                   {"[]", "no request"},
		strings.Replace(a, "scopeLogs", "instrumentationLibraryLogs", 1): {"[]", "instrumentationLibraryLogs"},
	} {
		l := newLog()
		w := post(receiver(t, l, nil), asJSON, []byte(body))
		code, message := http.StatusOK, ""
		if w.Code == http.StatusOK {
			message = rejectedOf(t, asJSON, w.Body.Bytes()).ErrorMessage()
		} else {
			message = statusOf(t, w).GetMessage()
		}
		if want.stored == "[]" {
			code = http.StatusBadRequest
		}
		got := fmt.Sprint(l.bodies(t, DefaultStream))
		if w.Code != code || got != want.stored || !strings.Contains(message, want.message) || (message == "") != (want.message == "") || !utf8.Valid(w.Body.Bytes()) {
			t.Errorf("%q: %d %s, and stored %s; want %+v", body, w.Code, w.Body, got, want)
		}
	}
}

func TestBadIDsCostNoRecord(t *testing.T) {
	const trace, span = "0123456789abcdef", "01234567"
	record := func(text string, ids ...[]byte) []byte {
		return field(2, field(5, field(1, []byte(text))), slices.Concat(ids...))
	}
	binary := field(1, field(2,
		record("good", field(9, []byte(trace)), field(10, []byte(span))),
		record("bad span", field(9, []byte(trace)), field(10, []byte("12"))),
		record("bad trace", field(9, []byte(trace+trace)), field(10, []byte(span))),
		record("number", protowire.AppendVarint(protowire.AppendTag(nil, 9, protowire.VarintType), 7)),
	))
	text := inScope(
		fmt.Sprintf(`{"body":{"stringValue":"good"},"traceId":"%x","spanId":"%x"}`, trace, span),
		fmt.Sprintf(`{"span_id":"APBnqgupArc=","body":{"stringValue":"bad span"},"traceId":"%x"}`, trace),
		fmt.Sprintf(`{"flags":null,"body":{"stringValue":"bad trace"},"traceId":"%s","spanId":"%x"}`, strings.Repeat("z", 32), span),
		`{"traceId":7,"body":{"stringValue":"number"}}`,
	)
	for name, send := range map[string]func(*Receiver) (form string, response []byte){
		"protobuf": func(r *Receiver) (string, []byte) { return asProtobuf, post(r, asProtobuf, binary).Body.Bytes() },
		"JSON":     func(r *Receiver) (string, []byte) { return asJSON, post(r, asJSON, []byte(text)).Body.Bytes() },
		"gRPC":     func(r *Receiver) (string, []byte) { return asProtobuf, exportRaw(t, r, binary) },
	} {
		l := newLog()
		form, response := send(receiver(t, l, nil))
		var got []string
		for _, row := range l.rows[DefaultStream] {
			r := readRow(t, row).ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0)
			got = append(got, fmt.Sprint(r.Body().Str(), " ", !r.TraceID().IsEmpty(), !r.SpanID().IsEmpty()))
		}
		if want := []string{"good true true", "bad span true false", "bad trace false true", "number false false"}; !slices.Equal(got, want) {
			t.Fatalf("%s: stored %q: %q", name, got, response)
		}
		if no := rejectedOf(t, form, response); no.RejectedLogRecords() != 0 || !strings.Contains(no.ErrorMessage(), "3 records") {
			t.Errorf("%s: %d rejected: %s", name, no.RejectedLogRecords(), no.ErrorMessage())
		}
	}
}

func exportRaw(t *testing.T, r *Receiver, body []byte) []byte {
	t.Helper()
	conn, _ := server(t, r, Guarding{}, 0)
	out := &raw{mine: r.share(nil)}
	defer out.mine.release()
	if err := conn.Invoke(t.Context(), exportMethod, &raw{body: body}, out, grpc.ForceCodecV2(rawCodec{encoding.GetCodecV2(proto.Name)})); err != nil {
		t.Fatal(err)
	}
	return out.body
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Decoded at once, these requests and their rows take about a gigabyte.
func TestLargestRequestIsStoredWithinBoundedMemory(t *testing.T) {
	effort.Large(t)
	logs := batch(1000, "a")
	logs.ResourceLogs().At(0).Resource().Attributes().PutStr("pod", strings.Repeat("x", 200))
	for form, thousand := range map[string][]byte{asProtobuf: protobuf(t, logs), asJSON: inJSON(t, logs)} {
		repeats := MaxBodyBytes / len(thousand)
		body := bytes.Repeat(thousand, repeats)
		var mu sync.Mutex
		rows, before, most := 0, liveHeap(), int64(0)
		r := receiver(t, newLog(), func(d *Deps) {
			d.KeepRepeats = true
			d.Append = func(_ context.Context, batches []Batch) []error {
				mu.Lock()
				defer mu.Unlock()
				rows, most = rows+len(batches[0].Rows), max(most, liveHeap()-before)
				return make([]error, len(batches))
			}
		})
		if w := post(r, form, body); w.Code != http.StatusOK || rows != 1000*repeats || most > MaxBodyBytes+2*windowBytes {
			t.Errorf("%s: %d %s; %d of %d rows, with %d MiB", form, w.Code, w.Body, rows, 1000*repeats, most>>20)
		}
	}
}

func TestRequestOfSeveralWindows(t *testing.T) {
	effort.Long(t)
	const records = 40 // all equal, so the first two windows are too
	logs := batch(1, "a")
	logs.ResourceLogs().At(0).Resource().Attributes().PutStr("pad", strings.Repeat("x", windowBytes/16))
	body := bytes.Repeat(protobuf(t, logs), records)
	l := newLog()
	r := receiver(t, l, nil)
	if w := post(r, asProtobuf, append(slices.Clone(body), 0x0a)); w.Code != http.StatusBadRequest || len(l.calls) > 0 {
		t.Fatalf("a fault at the end: %d after %d appends", w.Code, len(l.calls))
	}
	l.fail = func(Batch) error {
		if len(l.calls) == 5 {
			return localtier.ErrLeaseLost
		}
		return nil
	}
	for _, code := range []int{http.StatusServiceUnavailable, http.StatusOK, http.StatusOK} {
		if w := post(r, asProtobuf, body); w.Code != code || (len(l.rows["a"]) == records) != (code == http.StatusOK) {
			t.Fatalf("%d with %d rows, want %d", w.Code, len(l.rows["a"]), code)
		}
	}
}

func TestLargeBodyLimitKeepsConcurrentCalls(t *testing.T) {
	if l := limitsOf(MaxBodyBytes, MaxMemory); l.calls() != maxCalls || l.arrivals()*l.body > 2*l.pool {
		t.Errorf("%d calls, and %d arriving messages", l.calls(), l.arrivals())
	}
}
