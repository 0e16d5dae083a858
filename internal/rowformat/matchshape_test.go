package rowformat

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func shapeMatcher(t *testing.T) *Matcher {
	t.Helper()
	m, err := NewMatcher(Criteria{Where: map[string][]string{"a.id": {"7", "x"}, "b": {"7"}}, Combine: Any})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestRowsOfOneShapeAreNotParsed(t *testing.T) {
	m := shapeMatcher(t)
	m.Test(&segment.Row{Payload: []byte(`{"t":"now", "a":{"id":1,"tags":[1,2]},"b":null}`)}, false)
	for row, fits := range map[string]bool{
		`{"t":true, "a":{"id":"other","tags":[-1.5,"x"]},"b":2}`: true,
		`{"t":"now", "a":{"id":1,"tags":[1]},"b":null}`:          false,
		`{"t":"now", "a":{"id":[1],"tags":[1,2]},"b":null}`:      false,
		`{"t":"now", "a":{"id":01,"tags":[1,2]},"b":null}`:       false,
		`{"t":"now", "a":{"id":1,"tags":[1,2]},"b":null}}`:       false,
	} {
		if (m.fields.shapes.lastPartOf([]byte(row)) != nil) != fits {
			t.Errorf("%s: want %v", row, fits)
		}
	}
}

func TestShapesOfLongRows(t *testing.T) {
	m := shapeMatcher(t)
	m.Test(&segment.Row{Payload: []byte(`{"c":"","b":0}`)}, false)
	for size := maxPaddedBytes - 40; size < maxPaddedBytes+40; size++ {
		start := `{"c":"` + strings.Repeat("y", size)
		for end, want := range map[string]Verdict{`","b":7}`: Matched, `","b":8}`: NoMatch, `","b":7`: Uncertain, `","b":`: Uncertain, ``: Uncertain} {
			if got := m.Test(&segment.Row{Payload: []byte(start + end)}, false).Verdict; got != want {
				t.Errorf("%d bytes and %s: got %d, want %d", size, end, got, want)
			}
		}
	}
}

// shapeValues can take the places marked with ? in shapeTexts.
var (
	shapeValues = []string{
		`1`, `7`, `7.0`, `"x"`, `"X"`, `"[7]"`, `"a x"`, `"{\"id\":7}"`, `"{\"a\":{\"id\":7}}"`, `[7]`, `{"id":7}`, `null`, `"`, ``, `1,"b":7`,
		`0`, `07`, `7.`, `7e`, `-7`, `1234567`, `123456789`, `0.1234567890`, `7 `, `7}`, `"\u0078"`, `"a\tx"`, `"a\x"`, `"a\"`, "\"a\tx\"", `" {\"id\":7}"`,
		`"\u007b\"id\":7}"`, `"a longer text with x in it"`, "7\x00", `"` + strings.Repeat("[", 20) + strings.Repeat("]", 20) + `"`,
	}
	shapeTexts = []string{
		`{"a":{"id":?},"b":0}`, `{"a":?}`, `{"a.id":?,"c":?}`, `{"A":{"id":?}}`, `{"a":[{"id":?}]}`, `{"a":{"id":[?]}}`, `{"a":{"id":{"7":?}}}`,
		`{"com.shop.Order":{"b":?}}`, `{"a":{"long":{"id":?}}}`, `{"a":{"id":0,"id":?}}`, ` { "b" : ? } `, `{"c":?}`, `[?]`, `?`, `{}`,
		`{"a":{"long":{"id":?},"c":?}}`, `{"c":?,"b":?}`, `{"c":[?,?],"b":?}`, `{"c":[?],"b":?}`, `{"c": ?, "b": ?}`,
		`{"a name of more than three words":?,"b":?}`, `{"a name of more than three letters":?,"b":?}`, `{"b":?,"a long end without a value":[]}`, `{"b":?}?`,
		`{"a":` + strings.Repeat("[", 20) + `{"id":?}` + strings.Repeat("]", 20) + `}`,
	}
)

func TestEarlierShapesChangeNoResult(t *testing.T) {
	rng, m, fitting := rand.New(rand.NewPCG(1, 0)), shapeMatcher(t), 0
	for range 20_000 {
		text := shapeTexts[rng.IntN(len(shapeTexts))]
		if rng.IntN(50) == 0 { // so that there are more than maxShapes
			text = `{"c":[` + strings.Repeat("0,", rng.IntN(100)) + `?],"b":?}`
		}
		for strings.Contains(text, "?") {
			text = strings.Replace(text, "?", shapeValues[rng.IntN(len(shapeValues))], 1)
		}
		row := &segment.Row{Payload: []byte(text)}
		if m.fields.shapes.lastPartOf(row.Payload) != nil {
			fitting++
		}
		m.fields.shapes.untilNext = 0
		if got, want := m.Test(row, false), m.Clone().Test(row, false); !sameResult(got, want) {
			t.Fatalf("%s: got %+v, want %+v", text, got, want)
		}
	}
	if fitting < 2000 {
		t.Errorf("only %d rows had a known shape", fitting)
	}
}

// FuzzShape fills the places marked with ? in two ways. The first row must not change the second one's result.
func FuzzShape(f *testing.F) {
	for _, shape := range shapeTexts {
		for _, second := range shapeValues {
			f.Add(shape, `0`, second)
			f.Add(shape, second, `7`)
		}
	}
	f.Fuzz(func(t *testing.T, shape, first, second string) {
		fill := func(value string) *segment.Row {
			return &segment.Row{Payload: []byte(strings.ReplaceAll(shape, "?", value))}
		}
		m := shapeMatcher(t)
		m.Test(fill(first), false)
		if got, want := m.Test(fill(second), false), shapeMatcher(t).Test(fill(second), false); !sameResult(got, want) {
			t.Errorf("%s after %s: got %+v, want %+v", fill(second).Payload, fill(first).Payload, got, want)
		}
	})
}

func sameResult(a, b Result) bool {
	kinds := func(r Result) map[int]HitKind {
		byValue := map[int]HitKind{}
		for _, hit := range r.Hits {
			byValue[hit.Value] = hit.Kind
		}
		return byValue
	}
	return a.Verdict == b.Verdict && a.Reason == b.Reason && reflect.DeepEqual(kinds(a), kinds(b))
}
