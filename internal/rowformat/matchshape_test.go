package rowformat

import (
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
		if m.fields.shape.fits([]byte(row)) != fits {
			t.Errorf("%s: want %v", row, fits)
		}
	}
}

// FuzzShape fills the places marked with ? in two ways. The first row must not change the second one's result.
func FuzzShape(f *testing.F) {
	values := []string{`1`, `7`, `7.0`, `"x"`, `"X"`, `"[7]"`, `"a x"`, `"{\"id\":7}"`, `"{\"a\":{\"id\":7}}"`, `[7]`, `{"id":7}`, `null`, `"`, ``, `1,"b":7`}
	values = append(values, `"`+strings.Repeat("[", 20)+strings.Repeat("]", 20)+`"`)
	for _, shape := range []string{
		`{"a":{"id":?},"b":0}`, `{"a":?}`, `{"a.id":?,"c":?}`, `{"A":{"id":?}}`, `{"a":[{"id":?}]}`, `{"a":{"id":[?]}}`, `{"a":{"id":{"7":?}}}`,
		`{"com.shop.Order":{"b":?}}`, `{"a":{"long":{"id":?}}}`, `{"a":{"id":0,"id":?}}`, ` { "b" : ? } `, `{"c":?}`, `[?]`, `?`,
		`{"a":` + strings.Repeat("[", 20) + `{"id":?}` + strings.Repeat("]", 20) + `}`,
	} {
		for _, second := range values {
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
