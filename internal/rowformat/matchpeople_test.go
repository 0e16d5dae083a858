package rowformat

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"golang.org/x/text/unicode/norm"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// identity is one way to name a person, with the similar ones of other people.
type identity struct {
	own     string
	similar []string
}

func randomIdentity(rng *rand.Rand) identity {
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	switch rng.IntN(5) {
	case 0:
		a := pick("ann", "liv.aas", "o'neil", "bo+shop", "renée") + "@" + pick("example.com", "mail.example.org")
		return identity{a, []string{"jo" + a, "jo." + a, "jo-" + a, "jo_" + a, "jo+" + a, "é" + a, "1" + a, a + ".au", a + "m", a + "-x.net"}}
	case 1:
		n := strconv.Itoa(1000 + rng.IntN(1_000_000))
		return identity{n, []string{n + "1", "1" + n, n + ".5", "4." + n, "-" + n, "10.0.0." + n, n + "-01", "a" + n, n + "f", "7-" + n}}
	case 2:
		n := pick("Renée", "Åse", "Zoë", "Иван", "Νίκος", "Việt") + " " + pick("Aas", "Müller", "O'Brien", "Nguyễn", "Петров")
		return identity{n, []string{
			n + "en", n + "é", n + "-Berg", "Anne-" + n, "Jo" + strings.ToLower(n), "d'" + n,
			"Mary " + n, n + " Smith", n + "–Berg", "Éva  " + n, "M. " + n, n + " van Dyke",
		}}
	case 3:
		p := fmt.Sprintf("+47 555 %04d", rng.IntN(10000))
		return identity{p, []string{p + "1", p + " 1", p + "-1", "+1 " + p[1:]}}
	}
	u := fmt.Sprintf("%08x-%04x-4%03x", rng.Uint32(), rng.IntN(1<<16), rng.IntN(1<<12))
	return identity{u, []string{u + "-a716", u + "0", "f" + u, "0000-" + u}}
}

func escapeEach(text string, escape func(r rune) string) string {
	var out strings.Builder
	for _, r := range text {
		if r < 0x80 && isAlphanumeric(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(escape(r))
		}
	}
	return out.String()
}

func jsonEscape(r rune) (escaped string) {
	for _, unit := range utf16.Encode([]rune{r}) {
		escaped += fmt.Sprintf(`\u%04X`, unit)
	}
	return escaped
}

func byteEscape(r rune) (escaped string) {
	for _, c := range []byte(string(r)) {
		escaped += fmt.Sprintf(`\x%02x`, c)
	}
	return escaped
}

func inJSON(text string) string {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return string(quoted)
}

// respell applies a case, a Unicode form and an escape.
func respell(rng *rand.Rand, text string) (_ string, sameCase bool) {
	cased := []string{text, text, strings.ToUpper(text), strings.ToLower(text)}[rng.IntN(4)]
	formed := []norm.Form{norm.NFC, norm.NFD}[rng.IntN(2)].String(cased)
	return []string{
		formed, formed, url.QueryEscape(formed), url.PathEscape(formed), url.QueryEscape(url.PathEscape(formed)),
		escapeEach(formed, jsonEscape), escapeEach(formed, byteEscape),
	}[rng.IntN(7)], cased == text
}

// rowForm puts a text into a row. The flags say which search must be certain of it.
type rowForm struct {
	row             func(text string) segment.Row
	contains, where bool
	// inField means that the text is in the field who, or one step away.
	inField bool
}

func rowForms(t *testing.T) []rowForm {
	plain := func(format string) func(string) segment.Row {
		return func(text string) segment.Row { return segment.Row{Payload: fmt.Appendf(nil, format, text)} }
	}
	quoted := func(format string) func(string) segment.Row {
		return func(text string) segment.Row { return plain(format)(inJSON(text)) }
	}
	zipped := func(text string) segment.Row {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		if _, err := w.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return segment.Row{Payload: out.Bytes()}
	}
	return []rowForm{
		{quoted(`{"at":"noon","body":{"who":%s}}`), true, true, true},
		{quoted(`{"body":{"who":{"string":%s}}}`), true, false, true},
		{quoted(`{"body":{"who":["x",%s]}}`), true, false, true},
		{func(text string) segment.Row { return quoted(`{"body":%s}`)(`{"who":` + inJSON(text) + `}`) }, true, false, true},
		{func(text string) segment.Row {
			return *otlpRow(t, `{"kvlistValue":{"values":[{"key":"who","value":{"stringValue":`+inJSON(text)+`}}]}}`)
		}, true, true, true},
		{func(text string) segment.Row { return quoted(`{"body":{"who":%s}}`)("Bo <" + text + ">, Eve") }, true, false, true},
		{quoted(`{"body":{"who":{"kind":"person","is":%s}}}`), true, false, true},
		{quoted(`{"Body":{"WHO":%s}}`), true, false, true},
		{zipped, false, false, true},
		{plain("\x00\x00\x00\x00\x01\x02%s\x00"), false, false, true},
		{quoted(`{%s:{"visits":"many"}}`), false, false, false},
		{quoted(`level=info who=%s ok=true`), true, false, true},
		{plain("Dear %s, thank you."), true, false, true},
		{plain("The order is for %s."), true, false, true},
		{plain("From: <%s>"), true, false, true},
		{plain("GET /find?who=%s&page=x HTTP"), true, false, true},
		{plain("lamp;%s;paid"), true, false, true},
		{plain("desk,%s,lamp"), true, false, true},
		{plain("<name>%s</name>"), true, false, true},
		{plain("From: %s <m@x.com>"), true, false, true},
		{plain("INFO user %s logged in"), true, false, true},
		{func(text string) segment.Row { return (&topic.Record{Key: []byte(text)}).Row() }, true, false, false},
		{func(text string) segment.Row {
			return (&topic.Record{Headers: []topic.Header{{Key: "who", Value: []byte(text)}}}).Row()
		}, true, false, false},
	}
}

// No row of a similar person may match, and no row of the person may go unreported.
func TestOnePersonAmongSimilarPeople(t *testing.T) {
	forms := rowForms(t)
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		person := randomIdentity(rng)
		values := []string{person.own}
		for i := range rng.IntN(2) * 20 {
			values = append(values, fmt.Sprintf("absent%d@example.net", i))
		}
		padded := append([]string{person.own + []string{"", " ", "\r"}[rng.IntN(3)]}, values[1:]...)
		byText := mustMatcher(t, Criteria{Contains: padded})
		byField := mustMatcher(t, Criteria{Where: map[string][]string{"body.who": values}})
		for _, form := range forms {
			text, sameCase := respell(rng, person.own)
			row := form.row(text)
			if got := byText.Test(&row, true).Verdict; got == NoMatch || form.contains && got != Matched {
				t.Errorf("seed %d: %q as a text in %q %q: verdict %d", seed, person.own, row.Payload, row.Txn, got)
			}
			certain := form.where && sameCase && (strings.Contains(text, "%") || !strings.Contains(text, "+"))
			if got := byField.Test(&row, true).Verdict; form.inField && got == NoMatch || certain && got != Matched {
				t.Errorf("seed %d: %q as a field in %q: verdict %d", seed, person.own, row.Payload, got)
			}
			text, _ = respell(rng, strings.ReplaceAll(person.own, " ", []string{"  ", "\t", "\r\n", "\u00a0", "\u2009"}[rng.IntN(5)]))
			row = form.row(text)
			if byText.Test(&row, true).Verdict == NoMatch || form.inField && byField.Test(&row, true).Verdict == NoMatch {
				t.Errorf("seed %d: %q with other spaces was missed in %q %q", seed, person.own, row.Payload, row.Txn)
			}
			for _, other := range person.similar {
				text, _ := respell(rng, other)
				row := form.row(text)
				if byText.Test(&row, true).Verdict == Matched || byField.Test(&row, true).Verdict == Matched {
					t.Errorf("seed %d: %q matched %q %q", seed, person.own, row.Payload, row.Txn)
				}
			}
		}
	}
}
