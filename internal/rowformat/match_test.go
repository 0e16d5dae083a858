package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"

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

func TestMatchFields(t *testing.T) {
	m := mustMatcher(t, Criteria{Where: map[string][]string{"c.id": {"42", "9007199254740993", "José", "007"}, "vip": {"true"}}})
	deep := strings.Repeat("[", 2*maxNesting) + strings.Repeat("]", 2*maxNesting)
	matches := []string{
		`{"c":{"id":42}}`, `{"c":{"id":"42"}}`, ` {"c":{"id":42.0}} `, `{"c":{"id":4.2e1}}`, `{"c.id":42}`, `{"c":{"id":"Jos\u00e9"}}`,
		`{"c":{"id":42,"id":1}}`, `{"c":{"id":42},"c.id":1}`, `{"\u0063":{"id":"007"}}`, `{"c":{"id":9007199254740993}}`, `{"vip":true,"c":[1]}`,
		`{"x":` + deep + `,"c":{"id":42}}`, "\x00\x00\x00\x00\x07" + `{"c":{"id":42}}`,
	}
	others := []string{
		``, ` `, `42`, `"42"`, `null`, `[]`, `{}`, `{"id":42}`, `{"c":42}`, `{"c":{"id":420}}`, `{"c":{"id":-42}}`, `{"c":{"id":"42.0"}}`, `{"c":{"id":7}}`,
		`{"c":{"id":9007199254740992}}`, `{"c":{"id":null}}`, `{"c":{"id":{"id":42}}}`, `{"c":[ ]}`, `{"vip":false}`, `{"cc":[1]}`, `{"c":{"id":"josé"}}`,
	}
	unchecked := map[string]error{
		`{"c":{"id":42}`: errNotJSON, `id=42`: errNotJSON, `{"c":{"id":[42]}}`: errArray, `{"c":[{"id":42}]}`: errArray, `[{"c":{"id":42}}]`: errArray,
	}
	check := func(payload string, want bool, wantErr error) {
		t.Helper()
		if got, err := m.Match(&segment.Row{Payload: []byte(payload)}, true); got != want || !errors.Is(err, wantErr) {
			t.Errorf("%q: got %v, %v; want %v, %v", payload, got, err, want, wantErr)
		}
	}
	for _, payload := range matches {
		check(payload, true, nil)
	}
	for _, payload := range others {
		check(payload, false, nil)
	}
	for payload, err := range unchecked {
		check(payload, false, err)
	}
}

func TestMatchQuotedValuesAndUnseenPaths(t *testing.T) {
	m := mustMatcher(t, Criteria{Where: map[string][]string{"id": {`"1"`, `"Jos\u00e9"`, `""`, `"a"b"`}, "ID": {"1"}, "id.x": {"1"}}})
	for field, want := range map[string]bool{`1`: true, `"1"`: true, `"\"1\""`: true, `"José"`: true, `""`: false, `"a"`: false, `2`: false} {
		if got, err := m.Clone().Match(&segment.Row{Payload: []byte(`{"id":` + field + `}`)}, false); got != want || err != nil {
			t.Errorf("%s: got %v, %v", field, got, err)
		}
	}
	if got := m.UnseenPaths(); !slices.Equal(got, []string{"ID", "id.x"}) {
		t.Errorf("unseen paths: %q", got)
	}
}

func TestMatchRecords(t *testing.T) {
	m := mustMatcher(t, Criteria{Contains: []string{"josé@x.org", "user: 7", "😀"}, Keys: [][]byte{{0, 42}}})
	for name, c := range map[string]struct {
		record topic.Record
		want   bool
	}{
		"value":         {topic.Record{Value: []byte("to JOSÉ@X.ORG")}, true},
		"escaped":       {topic.Record{Value: []byte(`{"to":"Jos\u00e9@x.org"}`)}, true},
		"escaped twice": {topic.Record{Value: []byte(`"{\"to\":\"Jos\\u00c9@x.org\"}"`)}, true},
		"surrogates":    {topic.Record{Value: []byte(`\ud83d\ude00`)}, true},
		"two windows":   {topic.Record{Value: []byte(strings.Repeat("x", foldWindow-4) + "JOSÉ@x.org")}, true},
		"text in key":   {topic.Record{Key: []byte("josé@x.org/1")}, true},
		"header":        {topic.Record{Headers: []topic.Header{{Key: "User", Value: []byte("7")}}}, true},
		"key":           {topic.Record{Key: []byte{0, 42}}, true},
		"longer key":    {topic.Record{Key: []byte{0, 42, 0}, Value: []byte{0, 42}}, false},
		"neither":       {topic.Record{Value: []byte(`jose@x.org \q \u12`)}, false},
	} {
		row := c.record.Row()
		if got, err := m.Match(&row, true); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
	keyed := (&topic.Record{Key: []byte{0, 42}}).Row()
	if got, _ := m.Match(&keyed, false); got {
		t.Error("a row of a plain stream matched by key")
	}
	if got, _ := m.Match(&segment.Row{Txn: []byte("josé@x.org")}, false); !got {
		t.Error("the transaction ID was not searched")
	}
}

func TestMatchDoesNotAllocate(t *testing.T) {
	m := mustMatcher(t, Criteria{Where: map[string][]string{"c.id": {"42"}}, Contains: strings.Fields("v1 v2 v3 v4 v5 v6"), Keys: [][]byte{{1}}})
	row := (&topic.Record{Key: []byte("k"), Value: []byte(`{"c":{"id":43.5},"note":"É\n"}`)}).Row()
	if n := testing.AllocsPerRun(10, func() { _, _ = m.Match(&row, true) }); n != 0 {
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
				if !mustMatcher(t, Criteria{Contains: []string{text}}).Contains([]byte(data)) {
					t.Errorf("%q was not found in %q", text, data)
				}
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
		texts := strings.Fields(list)
		m, err := NewMatcher(Criteria{Contains: texts})
		if err != nil {
			return
		}
		got := m.Contains([]byte(data))
		want := slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(fold(data), fold(text)) })
		if utf8.ValidString(data) && got != want && (want || !strings.Contains(data, `\`)) {
			t.Fatalf("got %v, want %v", got, want)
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
	f.Fuzz(func(t *testing.T, value, field string) {
		m, err := NewMatcher(Criteria{Where: map[string][]string{"a.b": {value}}})
		if err != nil {
			return
		}
		_, _ = m.Match(&segment.Row{Payload: []byte(field)}, true) // it must not panic
		got, _ := m.Match(&segment.Row{Payload: []byte(`{"a":{"b":` + field + `}}`)}, false)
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
			want = v == value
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
