package rowformat

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/strandline/strandline/segment"
)

func TestNoOtherCharacterSpellsAnAnchor(t *testing.T) {
	s := new(speller)
	for r := rune(utf8.RuneSelf); r <= lastChangedRune; r++ {
		if text := s.appendCanonical(nil, []byte(string(r))); bytes.ContainsAny(text, anchorBytes) {
			t.Errorf("%U is spelled %q", r, text)
		}
	}
}

// checkAnchor compares the results with and without the anchor, and reports whether that has ruled the data out.
func checkAnchor(t *testing.T, values []string, data string) (excluded bool) {
	t.Helper()
	m, err := NewMatcher(Criteria{Contains: values})
	if err != nil || m.texts.anchor == nil {
		return false
	}
	row := &segment.Row{Payload: []byte(data)}
	excluded = m.texts.anchor.excludes(row.Payload)
	got := m.Clone().Test(row, false)
	m.texts.anchor, m.texts.probes = nil, nil
	if want := m.Test(row, false); !sameResult(got, want) {
		t.Fatalf("%q in %q: got %+v, want %+v", values, data, got, want)
	}
	return excluded
}

func TestAnchorChangesNoResult(t *testing.T) {
	// The texts of a group are spellings of each other.
	groups := [][]string{
		{"a", "A", "%41"},
		{"ss", "ß", "ſS"},
		{"k", "\u212a"},
		{"i", "ı", "İ", "I\u0307"},
		{"é", "E\u0301", "\\u00e9"},
		{"'", "’"},
		{" ", "+", "\t ", "\u00a0"},
		{"@", "%40"},
		{"-"},
		{"_"},
		{"7"},
		{"."},
		{"example", "EXAMPLE"},
		{"lee", "Lee"},
	}
	rng, excluded := rand.New(rand.NewPCG(1, 0)), 0
	pick := func(from []string) string { return from[rng.IntN(len(from))] }
	spellTwice := func() (one, other string) {
		for range rng.IntN(6) {
			group := groups[rng.IntN(len(groups))]
			one, other = one+group[rng.IntN(2)*rng.IntN(len(group))], other+pick(group)
		}
		return one, other
	}
	for range 1500 {
		anchor := pick([]string{"@", "-", "_"})
		var values, spellings []string
		for range 1 + rng.IntN(6) {
			before, otherBefore := spellTwice()
			after, otherAfter := spellTwice()
			values = append(values, before+anchor+after)
			spellings = append(spellings, before+anchor+after, otherBefore+anchor+otherAfter, before+anchor+otherAfter, otherAfter+anchor+otherBefore)
		}
		if checkAnchor(t, values, pick([]string{"", "x", "a line to: "})+pick(spellings)+pick([]string{"", "x", ", and its end"})) {
			excluded++
		}
	}
	if excluded < 20 {
		t.Errorf("the anchor has ruled out only %d rows", excluded)
	}
}

func TestAnchorRulesOutSimilarPeople(t *testing.T) {
	values := []string{"ann.lee@example.com", "bo@example.org", "liv+shop@example.com"}
	for _, data := range []string{"to joan.lee@example.com", `{"to":"ba@example.org","name":"Renée"}`, "@", "liv@example.com"} {
		if !checkAnchor(t, values, data) {
			t.Errorf("%q was not ruled out", data)
		}
	}
}

func FuzzAnchor(f *testing.F) {
	f.Add("ann@example.com|bo+shop@x.io", `{"to":"BO+Shop@X.io"}`)
	f.Add("strasse-1|k-2", "Straße-1 and \u212a-2")
	f.Add("a b_c d|_", "a \t b_c+d")
	f.Fuzz(func(t *testing.T, list, data string) { checkAnchor(t, strings.Split(list, "|"), data) })
}
