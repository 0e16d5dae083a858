package rowformat

import (
	"errors"
	"strings"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/segment"
)

// otlpRow has two records. The second has the body, which is an AnyValue in OTLP's JSON.
func otlpRow(tb testing.TB, body string) *segment.Row {
	tb.Helper()
	logs, err := new(plog.JSONUnmarshaler).UnmarshalLogs([]byte(`{"resourceLogs":[{
		"resource":{"attributes":[{"key":"process.pid","value":{"intValue":"90210"}}]},
		"scopeLogs":[{"scope":{"attributes":[{"key":"tenant","value":{"intValue":"-6006"}}]},"logRecords":[{},{
			"timeUnixNano":"1799055000777000000","body":` + body + `,"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174",
			"attributes":[{"key":"user.id","value":{"intValue":"4711"}},{"key":"ratio","value":{"doubleValue":0.625}},
				{"key":"vip","value":{"boolValue":true}},{"key":"name","value":{"stringValue":"Ann Lee"}},
				{"key":"ids","value":{"arrayValue":{"values":[{"intValue":"31337"},{"intValue":"2"}]}}}]}]}]}]}`))
	if err != nil {
		tb.Fatal(err)
	}
	payload, err := new(plog.ProtoMarshaler).MarshalLogs(logs)
	if err != nil {
		tb.Fatal(err)
	}
	return &segment.Row{Payload: payload}
}

const mapBody = `{"kvlistValue":{"values":[{"key":"order","value":{"intValue":"8675309"}}]}}`

func TestContainsFindsWhatOTLPRowsShow(t *testing.T) {
	row := otlpRow(t, mapBody)
	for text, want := range map[string]bool{
		"4711": true, "USER.ID=4711": true, "0.625": true, "True": true, "31337": true, "[31337,2]": true, `name="ann lee"`: true,
		"8675309": true, `"order":8675309`: true, "5B8EFFF7": true, "span_id=eee19b7e": true, "90210": true, "pid=90210": true, "-6006": true,
		"4712": false, "user.id=5": false, "false": false, "2027": false, "777": false, "ace": false, "trace": false, "47110": false,
	} {
		erased, err := mustMatcher(t, Criteria{Contains: []string{text, "other=1", "999999"}}).Match(row, false)
		if erased != want || err != nil {
			t.Errorf("erase %q: got %v, %v", text, erased, err)
		}
		filter, err := NewFilter(text, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := filter.NewMatch()(row, false); got != want {
			t.Errorf("filter %q: got %v", text, got)
		}
	}
	m := mustMatcher(t, Criteria{Contains: []string{"timeout"}})
	if got, _ := m.Match(row, false); got || m.otlp.rendered != nil {
		t.Error("a word matched, or made the matcher decode the row")
	}
}

func TestWhereOnOTLPRows(t *testing.T) {
	const jsonBody, textBody = `{"stringValue":"{\"order\":8675309}"}`, `{"stringValue":"order 8675309"}`
	for _, c := range []struct {
		body, where string
		want        bool
		err         error
	}{
		{textBody, "attributes.user.id=4711", true, nil},
		{textBody, "attributes.user.id=471", false, nil},
		{textBody, "attributes.name=Ann Lee", true, nil},
		{textBody, "resource.process.pid=90210", true, nil},
		{textBody, "scope_attributes.tenant=-6006", true, nil},
		{textBody, "span_id=eee19b7ec3c1b174", true, nil},
		{textBody, "body=order 8675309", true, nil},
		{mapBody, "body.order=8675309", true, nil},
		{jsonBody, "body.order=8675309", true, nil},
		{jsonBody, "body.order=1", false, nil},
		{textBody, "body.order=8675309", false, errBodyNotJSON},
		{textBody, "attributes.ids=31337", false, errArray},
		{textBody, "user.id=4711", false, errOTLPPath},
	} {
		path, value, _ := strings.Cut(c.where, "=")
		got, err := mustMatcher(t, Criteria{Where: map[string][]string{path: {value}}}).Match(otlpRow(t, c.body), false)
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s in %s: got %v, %v", c.where, c.body, got, err)
		}
	}
}

func BenchmarkContainsInOTLP(b *testing.B) {
	row := otlpRow(b, mapBody)
	for _, text := range []string{"timeouts", "123456", "user.id=5"} {
		b.Run(text, func(b *testing.B) {
			filter, err := NewFilter(text, "")
			if err != nil {
				b.Fatal(err)
			}
			for match := filter.NewMatch(); b.Loop(); {
				match(row, false)
			}
		})
	}
}
