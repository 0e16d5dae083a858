package otlprow

import (
	"math"
	"regexp"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog"
)

func TestLine(t *testing.T) {
	const bare = "1970-01-01T00:00:07.000Z -     web"
	colors := regexp.MustCompile("\x1b\\[\\d+m")
	for want, fill := range map[string]func(plog.LogRecord){
		`2027-01-04T09:30:00.125Z ERROR web payment failed order=17 reason="card declined" trace_id=00000000000000000000000000000001 span_id=ab00000000000000`: typical,

		bare:                                           func(plog.LogRecord) {},
		"1970-01-01T00:00:07.000Z ERROR web":           func(r plog.LogRecord) { r.SetSeverityNumber(17); r.SetSeverityText("INFO") },
		"1970-01-01T00:00:07.000Z audit web":           func(r plog.LogRecord) { r.SetSeverityText("audit") },
		"1970-01-01T00:00:02.000Z ERROR web":           func(r plog.LogRecord) { r.SetObservedTimestamp(2e9); r.SetSeverityText("Err") },
		bare + ` a\x1b[2J\n\r\u009b\u202e\xff\x7f"\ z`: func(r plog.LogRecord) { r.Body().SetStr(hostile) },
		bare + ` é\x00`:                                func(r plog.LogRecord) { r.Body().SetEmptyBytes().FromRaw([]byte("é\x00")) },
		bare + ` {"a\u202e":9223372036854775807}`:      func(r plog.LogRecord) { r.Body().SetEmptyMap().PutInt("a\u202e", math.MaxInt64) },
		bare + ` event_name=login "a=b"="\"\\\n" n=NaN e="" u=null`: func(r plog.LogRecord) {
			r.SetEventName("login")
			r.Attributes().PutStr("a=b", "\"\\\n")
			r.Attributes().PutDouble("n", math.NaN())
			r.Attributes().PutStr("e", "")
			r.Attributes().PutEmpty("u")
		},
	} {
		record := parse(t, encode(t, fill)).First()
		if got := string(record.AppendLine(nil, LineOptions{RowTime: 7e9})); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		colored := string(record.AppendLine(nil, LineOptions{RowTime: 7e9, Color: true}))
		if colored == want || colors.ReplaceAllString(colored, "") != want {
			t.Errorf("with colour: %q", colored)
		}
	}
}

func TestSeverityOfRecords(t *testing.T) {
	for _, c := range []struct {
		number int32
		text   string
		want   Severity
	}{
		{0, "WARNING", Warn},
		{0, "warn", Warn},
		{0, " Err ", Error},
		{0, "CRITICAL", Fatal},
		{0, "crit", Error + 1},
		{0, "dpanic", Error + 1},
		{0, "Alert", Error + 2},
		{0, "panic", Error + 2},
		{0, "emerg", Fatal},
		{0, "FATAL", Fatal},
		{0, "notice", Info + 1},
		{0, "TRACE2", Trace + 1},
		{0, "", 0},
		{0, "3", 0},
		{0, "errors", 0},
		{18, "", Error + 1},
		{9, "ERROR", Info},
		{50, "error", Error},
		{-1, "", 0},
		{256 + 17, "", 0},
	} {
		record := Record{SeverityNumber: c.number, SeverityText: []byte(c.text)}
		if got := record.Severity(); got != c.want {
			t.Errorf("%d %q: got %d, want %d", c.number, c.text, got, c.want)
		}
	}
}

func TestParseSeverity(t *testing.T) {
	for name, want := range map[string]Severity{"error": Error, "Warning": Warn, "fatal4": 24, "13": Warn, "": 0, "0": 0, "25": 0, "loud": 0} {
		got, err := ParseSeverity(name)
		if got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v", name, got, err)
		}
	}
}
