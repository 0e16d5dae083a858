package rowformat

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestContainsKeepsLongerNames(t *testing.T) {
	for value, v := range map[string]verdicts{
		"Ann Lee": {
			matched: []string{
				"Dear Ann Lee,", "Hello Ann Lee", "user Ann Lee logged in", "user ann lee logged in", "INFO Ann Lee bought a lamp", "Mrs. Ann Lee", "Dr Ann Lee",
				`name="Ann Lee"`, "7,Ann Lee,Oslo", "Bo\tAnn Lee\tOslo", "<name>Ann Lee</name>", "{'name': 'Ann Lee'}", "From: Ann Lee <a@x.com>", "name=Ann Lee City=Oslo",
				"10:00:00Z Ann Lee paid", "We met Mary. Ann Lee left.", "Name: Ann Lee\nCity: Oslo", "Regards\nAnn Lee\n\nAcme", "Ann Lee—the buyer—paid", "Ann Lee – Oslo",
				"Mary Ann Lee and Ann Lee", "ÉÉÉ İI\u0307ß \xc9 said Ann Lee today", "请联系 Ann Lee 谢谢", "Ann Lee Ann@x.com",
			},
			uncertain: []string{
				`name="Mary Ann Lee"`, "7,Mary Ann Lee,lamp", "<name>Mary Ann Lee</name>", "{'name': 'Mary Ann Lee'}", "From: Mary Ann Lee <m@x.com>",
				"Ann Lee–Berg", "Mary–Ann Lee", "Ann Lee—Berg", "Ann Lee Smith", "We met Mary Ann Lee today.", "Dear Mary Ann Lee,", "MARY ANN LEE", "7,mary ann lee,lamp",
				"we met mary ann lee today", "name=Mary+Ann+Lee", "Mary%20Ann%20Lee", "Mary  Ann Lee", "Mary\u00a0Ann Lee", "Mary\u2009Ann Lee", "to Mary\nAnn Lee", "to mary\nann lee", "Ann Lee\r\nSmith paid",
				"M. Ann Lee", "Ann Lee Jr.", "Ann Lee, Jr.", "Ann Lee van Dyke", "Ann Lee d'Arc", "Éva Ann Lee", "\xc9va Ann Lee", "My Ann Lee", "Ann Lee Smith: hello", "Ann Lee Smith.pdf",
				`{"to":"Mary Ann Lee"}`, `{"name":"mary Ann Lee"}`, `{"name":"Mary\tAnn Lee"}`, `{"m":"name=\"Mary Ann Lee\""}`,
			},
		},
		"ann": {
			matched:   []string{`{"u":"ann"}`, "user=ann action=login", "Accepted password for ann from 10.0.0.4", "bo@x.com ann 200", "bob\nann\neve", "ann GET /"},
			uncertain: []string{`{"u":"mary ann"}`, `{"u":"ann lee"}`, "Mary Ann paid", `{"name":"Ann Lee"}`},
		},
		"田中":        {uncertain: []string{"田中 太郎", "田中\u3000太郎"}},
		"ann@x.com": {matched: []string{"Mary Lee ann@x.com Oslo", "ann@x.com—Thanks", `{"name":"Ann ann@x.com"}`}},
		"4711":      {matched: []string{"Order 4711 Shipped"}},
	} {
		v.check(t, Criteria{Contains: []string{value}})
	}
	verdicts{matched: []string{"Mary Ann Lee"}}.check(t, Criteria{Contains: []string{"Ann Lee"}, Substring: true})
}

func TestContainsIgnoresOuterWhiteSpace(t *testing.T) {
	for _, value := range []string{"ann@x.com ", "ann@x.com\r", "\t ann@x.com\u00a0\n", "\ufeffann@x.com", " ann%40x.com "} {
		verdicts{matched: []string{`{"e":"ann@x.com"}`}, uncertain: []string{"joann@x.com "}}.check(t, Criteria{Contains: []string{value}})
	}
	verdicts{matched: []string{"a ann b"}, others: []string{"joanna"}}.check(t, Criteria{Contains: []string{" ann "}, Substring: true})
	if _, err := NewMatcher(Criteria{Contains: []string{"ann", " \r\u00a0"}}); err == nil || !strings.Contains(err.Error(), "value 2 of contains") {
		t.Errorf("a text of white space: %v", err)
	}
}

func TestOtherWhiteSpaceBetweenWordsIsUncertain(t *testing.T) {
	v := verdicts{
		uncertain: []string{
			"Ann  Lee", "Ann\tLee", "Ann\nLee", "Ann \r\n  Lee", "Ann\u00a0 Lee", "Ann\u2007Lee", "Ann\u3000Lee", "q=Ann++Lee", "Ann%0ALee", `Ann\nLee`,
			`{"n":"Ann\nLee"}`, `{"n":"Ann\u0009Lee"}`, `{"m":"{\"n\":\"Ann\\nLee\"}"}`,
			strings.Repeat(".", foldWindow-4) + "Ann" + strings.Repeat(" ", 99) + "Lee",
		},
		matched: []string{"Ann\u00a0Lee", `{"n":"Ann\u00a0Lee"}`, "to:  Ann Lee\t"},
		others:  []string{"AnnLee", "Ann,  Lee", `["Ann","Lee"]`},
	}
	v.check(t, Criteria{Contains: []string{"Ann Lee"}})
	v.check(t, Criteria{Contains: []string{"Ann Lee", "zq1", "zq2", "zq3", "zq4"}})
	verdicts{matched: []string{"Ann \tLee", "c++"}, uncertain: []string{"Ann Lee", "Ann\nLee"}, others: []string{"abc d"}}.check(t, Criteria{Contains: []string{"Ann \tLee", "c++"}})
	verdicts{uncertain: []string{`{"n":"Ann  Lee"}`, `{"n":"Ann\nLee"}`, `{"n":"Bo, Ann\tLee"}`}}.check(t, Criteria{Where: map[string][]string{"n": {"Ann Lee"}}})
}

func TestFieldThatHoldsTheValueIsUncertain(t *testing.T) {
	verdicts{
		matched: []string{`{"to":"ann@x.com"}`, `{"To":"bo@x.com","to":"ann@x.com"}`},
		uncertain: []string{
			`{"to":"Ann <ann@x.com>"}`, `{"to":"bob@x.com, ann@x.com"}`, `{"to":"mailto:ANN%40x.com?a=1"}`, `{"to":["bo","Ann <ann@x.com>"]}`, `{"to":"请联系ann@x.com谢谢"}`,
			`{"to":{"address":"ann@x.com","name":"Ann"}}`, `{"to":[{"n":1,"a":{"n":2,"b":"Ann <ann@x.com>"}}]}`, `{"to":{"ann@x.com":true,"bo":1}}`, `{"to":"{\"n\":1,\"a\":\"ann@x.com\"}"}`,
			`{"To":"ann@x.com"}`, `{"n":1,"TO":"Ann <ann@x.com>"}`, `{"n":1,"log":"{\"To\":\"ann@x.com\"}"}`, `{"to":"call +47 555 0103 now"}`, `{"to":"at 1.50 each"}`, `{"to":"ann@x.com."}`,
			`{"c":{"id":"41,42"}}`, `{"c":{"id":"41 42"}}`, `{"c":{"id":"users/42"}}`, `{"c":{"id":{"n":42.0,"v":1}}}`, `{"C":{"ID":42}}`, `{"c":{"Id":42}}`, `{"C.id":42}`,
		},
		others: []string{
			`{"to":"joann@x.com"}`, `{"to":"Jo <jo.ann@x.com>, jo+ann@x.com, ann@x.com.au"}`, `{"to":{"address":"joann@x.com","name":null}}`, `{"To":"bo@x.com"}`, `{"to":"bo","cc":"ann@x.com"}`,
			`{"c":{"id":421}}`, `{"c":{"id":"421"}}`, `{"c":{"id":"user-42"}}`, `{"c":{"id":"4.42"}}`, `{"c":{"id":-42}}`, `{"c":{"id":"a_42"}}`, `{"C":{"id":7,"age":42}}`,
			`{"c":{"id":"550e8400-42-a716"}}`, `{"c":{"id":""}}`, `{"c":{"id":{}}}`,
		},
	}.check(t, Criteria{Where: map[string][]string{"to": {"ann@x.com", "+47 555 0103", "1.50"}, "c.id": {"42"}}, Combine: Any})
}

func FuzzSqueeze(f *testing.F) {
	f.Add("1234567  8 \t9\u2009 é12345678 1234567\n")
	f.Fuzz(func(t *testing.T, text string) {
		want := strings.Join(strings.Fields("<"+text+">"), " ")
		if got := string(squeeze([]byte("<" + text + ">"))); utf8.ValidString(text) && got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
