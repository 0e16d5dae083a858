package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func mustMatcher(t *testing.T, c Criteria) *Matcher {
	t.Helper()
	m, err := NewMatcher(c)
	if err != nil {
		t.Fatal(err)
	}
	return m.Clone()
}

// verdicts has the payloads for each verdict.
type verdicts struct{ matched, uncertain, others []string }

func (v verdicts) check(t *testing.T, c Criteria) {
	t.Helper()
	m := mustMatcher(t, c)
	for want, payloads := range [][]string{NoMatch: v.others, Uncertain: v.uncertain, Matched: v.matched} {
		for _, payload := range payloads {
			got := m.Test(&segment.Row{Payload: []byte(payload)}, true)
			if got.Verdict != Verdict(want) || (got.Reason != "") != (got.Verdict == Uncertain) {
				t.Errorf("%q in %q: got %+v, want verdict %d", c.Contains, payload, got, want)
			}
		}
	}
}

func TestMatchFields(t *testing.T) {
	deep := strings.Repeat("[", 2*maxNesting) + strings.Repeat("]", 2*maxNesting)
	verdicts{
		matched: []string{
			`{"c":{"id":42}}`, `{"c":{"id":"42"}}`, ` {"c":{"id":42.0}} `, `{"c":{"id":4.2e1}}`, `{"c.id":42}`, `{"c":{"id":"Jos\u00e9"}}`,
			`{"c":{"id":42,"id":1}}`, `{"c":{"id":42},"c.id":1}`, `{"\u0063":{"id":"007"}}`, `{"c":{"id":9007199254740993}}`, `{"vip":true,"c":[1]}`,
			`{"x":` + deep + `,"c":{"id":42}}`, "\x00\x00\x00\x00\x07" + `{"c":{"id":42}}`, "\ufeff" + `{"c":{"id":42}}`,
			`{"c":{"id":"Jose\u0301"}}`, `{"c":{"id":"Jos%C3%A9"}}`, `{"c":{"id":"Jos\\xc3\\xa9"}}`,
		},
		uncertain: []string{
			`{"c":{"id":42}`, `id=42`, "\x1f\x8b\x08", "\x00\x00\x00\x00\x01\x54", `{"c":` + deep + `}`,
			`{"c":{"id":"josé"}}`, `{"c":{"id":"42.0"}}`, `{"c":{"id":" 42"}}`, `{"vip":"True"}`,
			`{"c":{"id":[7,42]}}`, `{"c":[{"id":7},{"id":42}]}`, `[{"c":{"id":42}}]`,
			`{"c":{"id":{"long":42}}}`, `{"c":{"shop.Customer":{"id":{"string":"JOSÉ"}}}}`, `{"shop.Order":{"c":{"id":42}}}`,
			`{"c":"{\"id\":42}"}`, `{"c":{"id":"\"42\""}}`, `"{\"c\":{\"id\":42}}"`, `{"n":1,"log":"{\"c\":{\"id\":42}}\n"}`,
		},
		others: []string{
			``, ` `, `42`, `"42"`, `null`, `[]`, `{}`, `{"id":42}`, `{"c":42}`, `{"c":{"id":420}}`, `{"c":{"id":-42}}`, `{"c":{"id":7}}`, `{"c":{"id":"Jose"}}`,
			`{"c":{"id":9007199254740992}}`, `{"c":{"id":null}}`, `{"c":[ ]}`, `{"vip":false}`, `{"cc":[1]}`, `{"c":{"id":7,"age":42}}`,
			`{"c":{"id":[7]}}`, `{"c":{"id":{"long":7}}}`, `{"c":"{\"id\":7,\"age\":42}"}`, `{"order":{"c":{"id":42}}}`, `{"c":{"id":7,"shop":{"id":42}}}`,
		},
	}.check(t, Criteria{Where: map[string][]string{"c.id": {"42", "9007199254740993", "José", "007"}, "vip": {"true"}}, Combine: Any})
}

func TestMatchCombinesConditions(t *testing.T) {
	c := Criteria{Where: map[string][]string{"tenant": {"a"}, "user": {"42", "43"}}}
	path, texts, keys := map[string][]string{"tenant": {"a"}}, []string{"ann"}, [][]byte{{1}}
	for i, two := range []Criteria{c, {Where: path, Contains: texts}, {Where: path, Keys: keys}, {Contains: texts, Keys: keys}} {
		if _, err := NewMatcher(two); !errors.Is(err, ErrCombine) {
			t.Errorf("case %d has two conditions without a choice: %v", i, err)
		}
	}
	both, tenant, user := `{"tenant":"a","user":43,"to":"ann"}`, `{"tenant":"a","user":44}`, `{"tenant":"b","user":42}`
	near, nearUser := `{"tenant":"A","user":42,"to":"ann"}`, `{"tenant":"b","user":[42]}`
	c.Combine = Any
	verdicts{matched: []string{both, tenant, user, near}, uncertain: []string{nearUser}, others: []string{`{"user":44}`}}.check(t, c)
	c.Combine = All
	verdicts{matched: []string{both}, uncertain: []string{near, "text"}, others: []string{tenant, user, nearUser}}.check(t, c)
	c.Contains = []string{"ann"}
	verdicts{matched: []string{both}, uncertain: []string{near, "ann"}, others: []string{`{"tenant":"a","user":42}`, "text"}}.check(t, c)
}

func TestMatchReportsEachValue(t *testing.T) {
	m := mustMatcher(t, Criteria{
		Contains: []string{"phone", "ann", "ann lee", "ANN", "absent", "bob"}, Keys: [][]byte{[]byte("j"), []byte("k")},
		Where: map[string][]string{"n": {"1", "2", "2.0"}, "a": {"X"}}, Combine: Any,
	})
	row := (&topic.Record{Key: []byte("k"), Value: []byte(`{"phone":"Ann Lee, Bobby, ann","n":2,"a":"x"}`)}).Row()
	m.Test(&segment.Row{Payload: []byte("absent")}, false)
	got := map[ValueRef]HitKind{}
	for _, hit := range m.Test(&row, true).Hits {
		got[m.ValueAt(hit.Value)] = hit.Kind
	}
	want := map[ValueRef]HitKind{
		{"contains", "", 0}: InName, {"contains", "", 1}: Exact, {"contains", "", 2}: Exact, {"contains", "", 3}: Exact, {"contains", "", 5}: Near,
		{"keys", "", 1}: Exact, {"where", "a", 0}: Near, {"where", "n", 1}: Exact, {"where", "n", 2}: Exact,
	}
	if !maps.Equal(got, want) || m.Values() != 12 {
		t.Errorf("got %v of %d values", got, m.Values())
	}
}

func TestMatchDecodesWithRegistry(t *testing.T) {
	const frame = "\x00\x00\x00\x00\x01"
	texts := map[string]string{frame + "a": `{"id":4711}`, frame + "b": `{"id":47}`, frame + "4711": `{"raw":"NDcxMQ=="}`}
	for _, c := range []Criteria{{Contains: []string{"4711"}}, {Where: map[string][]string{"id": {"4711"}}}} {
		verdicts{uncertain: []string{frame + "a", frame + "b"}}.check(t, c)
		m := mustMatcher(t, c)
		m.SetDecoders(func() RecordDecoder {
			return func(data []byte, _ bool) *Decoded {
				if text, ok := texts[string(data)]; ok {
					return &Decoded{Text: text}
				}
				return &Decoded{Error: "unknown schema"}
			}
		})
		for _, r := range []struct {
			key, value      string
			contains, where Verdict
		}{
			{"", frame + "a", Matched, Matched},
			{"", frame + "b", NoMatch, NoMatch},
			{"", frame + "c", Uncertain, Uncertain},
			{"", frame + "4711", Uncertain, NoMatch},
			{frame + "a", "{}", Matched, NoMatch},
			{frame + "c", "{}", Uncertain, NoMatch},
		} {
			want := r.contains
			if c.Where != nil {
				want = r.where
			}
			row := (&topic.Record{Key: []byte(r.key), Value: []byte(r.value)}).Row()
			if got := m.Clone().Test(&row, true); got.Verdict != want {
				t.Errorf("%+v: got %+v", r, got)
			}
		}
	}
}

func TestMatchQuotedValuesAndUnseenPaths(t *testing.T) {
	m := mustMatcher(t, Criteria{Where: map[string][]string{"id": {`"1"`, `"Jos\u00e9"`, `""`, `"a"b"`}, "ID": {"1"}, "id.x": {"1"}}, Combine: Any})
	for field, want := range map[string]bool{`1`: true, `"1"`: true, `"\"1\""`: true, `"José"`: true, `""`: false, `"a"`: false, `2`: false} {
		if got := m.Clone().Test(&segment.Row{Payload: []byte(`{"id":` + field + `}`)}, false); (got.Verdict == Matched) != want {
			t.Errorf("%s: got %+v", field, got)
		}
	}
	if got := m.UnseenPaths(); !slices.Equal(got, []string{"ID", "id.x"}) {
		t.Errorf("unseen paths: %q", got)
	}
}

func TestMatchRecords(t *testing.T) {
	const uuid = "00112233-4455-6677-8899-aabbccddeeff"
	m := mustMatcher(t, Criteria{Contains: []string{"josé@x.org", "user: 7", "😀", "4711", uuid}, Keys: [][]byte{{0, 42}}, Combine: Any})
	header := func(key, value string) topic.Record {
		return topic.Record{Headers: []topic.Header{{Key: key, Value: []byte(value)}}}
	}
	for name, c := range map[string]struct {
		record topic.Record
		want   Verdict
	}{
		"value":           {topic.Record{Value: []byte("to JOSÉ@X.ORG")}, Matched},
		"surrogates":      {topic.Record{Value: []byte(`\ud83d\ude00`)}, Matched},
		"two windows":     {topic.Record{Value: []byte(strings.Repeat(" ", foldWindow-4) + "JOSÉ@x.org")}, Matched},
		"text in key":     {topic.Record{Key: []byte("josé@x.org/1")}, Matched},
		"part of key":     {topic.Record{Key: []byte("47110")}, Uncertain},
		"whole header":    {header("User", "7"), Matched},
		"longer header":   {header("User", "77"), Uncertain},
		"header's value":  {header("from", "josé@x.org"), Matched},
		"header's name":   {header("josé@x.org", "1"), Uncertain},
		"binary header":   {header("h", "\x1f\x8b\x08\x00\x00"), Uncertain},
		"integer header":  {header("h", "\x00\x00\x00\x01"), NoMatch},
		"key":             {topic.Record{Key: []byte{0, 42}}, Matched},
		"another integer": {topic.Record{Key: []byte{0, 0, 0, 0, 0, 0, 0x12, 0x68}}, NoMatch},
		"integer key":     {topic.Record{Key: []byte{0, 0, 0, 0, 0, 0, 0x12, 0x67}}, Uncertain},
		"UUID key":        {topic.Record{Key: []byte("\x00\x11\x22\x33\x44\x55\x66\x77\x88\x99\xaa\xbb\xcc\xdd\xee\xff")}, Uncertain},
		"longer key":      {topic.Record{Key: []byte{0, 42, 0, 0}}, NoMatch},
		"neither":         {topic.Record{Value: []byte(`jose@x.org \q \u12 %4`)}, NoMatch},
	} {
		row := c.record.Row()
		if got := m.Test(&row, true); got.Verdict != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
	keyed := (&topic.Record{Key: []byte{0, 42}}).Row()
	if m.Test(&keyed, false).Verdict == Matched {
		t.Error("a row of a plain stream matched by key")
	}
	if m.Test(&segment.Row{Txn: []byte("josé@x.org")}, false).Verdict != Matched {
		t.Error("the transaction ID was not searched")
	}
}

func TestMatchDoesNotAllocate(t *testing.T) {
	m := mustMatcher(t, Criteria{Where: map[string][]string{"c.id": {"42"}}, Contains: strings.Fields("v1 v2 v3 v4 v5 v6"), Keys: [][]byte{{1}}, Combine: Any})
	row := (&topic.Record{Key: []byte("k"), Value: []byte(`{"c":{"id":43.5},"note":"É\n"}`)}).Row()
	if n := testing.AllocsPerRun(10, func() { m.Test(&row, true) }); n != 0 {
		t.Errorf("%v allocations per row", n)
	}
}

func TestCriteriaAreNeverShown(t *testing.T) {
	const secret = "alice"
	for i, c := range []Criteria{
		{},
		{Contains: []string{secret, ""}},
		{Contains: []string{secret + "\xff"}},
		{Where: map[string][]string{"": {secret}}},
		{Where: map[string][]string{secret: nil}},
		{Keys: [][]byte{[]byte(secret), nil}},
		{Contains: []string{strings.Repeat(secret, MaxMatchBytes/4)}},
	} {
		_, err := NewMatcher(c)
		if err == nil {
			t.Errorf("criteria %d were accepted", i)
		}
		var shown bytes.Buffer
		slog.New(slog.NewJSONHandler(&shown, nil)).Info("", "criteria", c)
		fmt.Fprintf(&shown, "%v %+v %#v %v", c, &c, c, err)
		if strings.Contains(shown.String(), secret) {
			t.Errorf("criteria %d were shown", i)
		}
	}
}

func TestMatchFoldsCase(t *testing.T) {
	for r := range rune(unicode.MaxRune) {
		if other := unicode.SimpleFold(r); other != r && !bytes.Equal(appendFolded(nil, []byte(string(r))), appendFolded(nil, []byte(string(other)))) {
			t.Errorf("%U and %U differ", r, other)
		}
	}
	for _, pair := range [][2]string{{"οδος", "ΟΔΟΣ"}, {"Γιωργος", "ΓΙΩΡΓΟΣ"}, {"STRASSE", "Straße"}, {"MASS", "maſs"}, {"OFFICE", "oﬃce"}, {"5 µs", "5 ΜS"}} {
		for pad := range 24 {
			for i, text := range pair {
				data := strings.Repeat(".", pad) + pair[1-i] + strings.Repeat(".", 23-pad)
				if !newRowSearch(text).match([]byte(data)) {
					t.Errorf("%q was not found in %q", text, data)
				}
				verdicts{matched: []string{data}}.check(t, Criteria{Contains: []string{text}})
			}
		}
	}
}

func FuzzMatchTexts(f *testing.F) {
	fold := func(text string) string { return cases.Fold().String(strings.ToLower(text)) }
	f.Add("ab abc ÉA xyz q1 q2 zz", "..éa..")
	f.Add("aa ab ac ad ae@[ af", "AZ@[`{ AE@[ 0123456789")
	f.Add("desk", "a long row that ends with DES\u212a")
	f.Add("id", "\u0130D at the start of a long row")
	f.Add("time@out", "a long row that ends with TIME@OUT")
	f.Add("größe:12", "a long row with GRÖßE:12 in the middle")
	f.Add("k", "\u212a \\u00")
	f.Fuzz(func(t *testing.T, list, data string) {
		for text := range strings.FieldsSeq(list) {
			got, want := newRowSearch(text).match([]byte(data)), strings.Contains(fold(data), fold(text))
			if utf8.ValidString(text) && utf8.ValidString(data) && got != want && (want || !strings.Contains(data, `\`)) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}

func FuzzMatchField(f *testing.F) {
	f.Add("1200", `1.20e3`)
	f.Add("-0", `0.000`)
	f.Add("0", `0e999990440090440`)
	f.Add("0.05", `5E-2`)
	f.Add("1e25", `10000000000000000000000000`)
	f.Add("x", `"\u0078"`)
	f.Add("7", `[{"long":"{\"a\":{\"b\":[7]}}"}]`)
	f.Fuzz(func(t *testing.T, value, field string) {
		m, err := NewMatcher(Criteria{Where: map[string][]string{"a.b": {value}}})
		if err != nil {
			return
		}
		m.Test(&segment.Row{Payload: []byte(field)}, true) // it must not panic
		got := m.Test(&segment.Row{Payload: []byte(`{"a":{"b":` + field + `}}`)}, false).Verdict == Matched
		decoder := json.NewDecoder(strings.NewReader(field))
		decoder.UseNumber()
		var parsed any
		if !utf8.ValidString(field) || !json.Valid([]byte(field)) || decoder.Decode(&parsed) != nil {
			return
		}
		if strings.HasPrefix(value, `"`) { // it may also match like its text
			return
		}
		want := false
		switch v := parsed.(type) {
		case string:
			if strings.ContainsAny(v+value, `%\`) {
				return
			}
			want = norm.NFC.String(v) == norm.NFC.String(value)
		case bool:
			want = fmt.Sprint(v) == value
		case json.Number:
			a, okA := new(big.Rat).SetString(string(v))
			b, okB := new(big.Rat).SetString(value)
			if !okA || strings.Count(value+field, "0") > 100 {
				return
			}
			want = okB && json.Valid([]byte(value)) && a.Cmp(b) == 0
		}
		if got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
