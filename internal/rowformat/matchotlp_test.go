package rowformat

import (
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
		filter, err := NewFilter(FilterOptions{Contains: text})
		if err != nil {
			t.Fatal(err)
		}
		if got := filter.NewMatch()(row, false); got != want {
			t.Errorf("filter %q: got %v", text, got)
		}
	}
	if s := newRowSearch("timeout"); s.rowContains(row, false) || s.rendered != nil {
		t.Error("a word matched, or made the filter decode the row")
	}
}

func TestWholeValuesInOTLPRows(t *testing.T) {
	row := string(otlpRow(t, `{"kvlistValue":{"values":[{"key":"to","value":{"arrayValue":{"values":[{"stringValue":"joann%40example.com"}]}}}]}}`).Payload)
	for want, texts := range [][]string{
		Matched: {
			"4711", "USER.ID=4711", "0.625", "True", "31337", "[31337,2]", `name="ann lee"`, "ann lee", "joann@example.com",
			"5B8EFFF798038103d269b633813fc60c", "span_id=eee19b7ec3c1b174", "90210", "process.pid=90210", "-6006",
		},
		Uncertain: {"471", "user.id=47", "625", "6006", "5B8EFFF7", "ann@example.com", "ratio", "user"},
		NoMatch:   {"4712", "user.id=5", "false", "2027", "777", "ace", "trace", "47110", "rat", "timeout"},
	} {
		for _, text := range texts {
			for _, list := range [][]string{{text}, {text, "other=1", "999999", "x1", "x2"}} {
				if got := mustMatcher(t, Criteria{Contains: list}).Test(&segment.Row{Payload: []byte(row)}, false); got.Verdict != Verdict(want) {
					t.Errorf("%q: got %+v", list, got)
				}
			}
		}
	}
}

func TestWhereOnOTLPRows(t *testing.T) {
	const jsonBody, textBody = `{"stringValue":"{\"order\":8675309}"}`, `{"stringValue":"order 8675309"}`
	for _, c := range []struct {
		body, where string
		want        Verdict
		reason      string
	}{
		{textBody, "attributes.user.id=4711", Matched, ""},
		{textBody, "attributes.user.id=471", NoMatch, ""},
		{textBody, "attributes.user.id=90210", NoMatch, ""},
		{textBody, "attributes.name=Ann Lee", Matched, ""},
		{textBody, "resource.process.pid=90210", Matched, ""},
		{textBody, "scope_attributes.tenant=-6006", Matched, ""},
		{textBody, "span_id=eee19b7ec3c1b174", Matched, ""},
		{textBody, "body=order 8675309", Matched, ""},
		{mapBody, "body.order=8675309", Matched, ""},
		{jsonBody, "body.order=8675309", Matched, ""},
		{jsonBody, "body.order=1", NoMatch, ""},
		{textBody, "body.order=8675309", Uncertain, reasonOTLPBody},
		{textBody, "attributes.ids=31337", Uncertain, reasonPlace},
		{textBody, "attributes.name=ann lee", Uncertain, reasonSpelling},
		{textBody, "attributes.process.pid=90210", Uncertain, reasonPlace},
		{textBody, "resource.user.id=4711", Uncertain, reasonPlace},
		{jsonBody, "attributes.order=8675309", Uncertain, reasonPlace},
		{textBody, "user.id=4711", Uncertain, reasonPlace},
		{textBody, "user.id=1", Uncertain, reasonOTLPPath},
	} {
		path, value, _ := strings.Cut(c.where, "=")
		got := mustMatcher(t, Criteria{Where: map[string][]string{path: {value}}}).Test(otlpRow(t, c.body), false)
		if got.Verdict != c.want || got.Reason != c.reason {
			t.Errorf("%s in %s: got %+v", c.where, c.body, got)
		}
	}
	both := Criteria{Where: map[string][]string{"attributes.vip": {"true"}, "attributes.user.id": {"4711"}}, Combine: All}
	if got := mustMatcher(t, both).Test(otlpRow(t, textBody), false); got.Reason != reasonOTLPBatch {
		t.Errorf("all paths in a row of two records: got %+v", got)
	}
}

func BenchmarkContainsInOTLP(b *testing.B) {
	row := otlpRow(b, mapBody)
	for _, text := range []string{"timeouts", "123456", "user.id=5"} {
		b.Run(text, func(b *testing.B) {
			filter, err := NewFilter(FilterOptions{Contains: text})
			if err != nil {
				b.Fatal(err)
			}
			for match := filter.NewMatch(); b.Loop(); {
				match(row, false)
			}
		})
	}
}
