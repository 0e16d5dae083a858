package rowformat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/strandline/strandline/segment"
)

func TestContainsMatchesWholeValues(t *testing.T) {
	for value, v := range map[string]verdicts{
		"ann@example.com": {
			matched: []string{
				"ann@example.com", "Write to ANN@Example.com.", "Ann <ann@example.com>, Bo", "mailto:ann@example.com?x=1", "b'ann@example.com'",
				"ann@example.com's order", "ann@example.com: denied", "to=ann@example.com n=1", "1,ann@example.com,2", "请联系ann@example.com谢谢",
				"GET /r?to=ann%40example.com&x=1", "next=%2Fr%3Fto%3Dann%2540example.com%26x", `ann\x40example.com`, `open "ann@example.com": denied`,
				`{"to":["bo","ann\u0040example.com"]}`, `{"t":"Hi,\nann@example.com\n"}`, `{"m":"{\"to\":\"ann@example.com\"}"}`, `msg="hi\nann@example.com"`,
				"joann@example.com and ann@example.com", "\xe9 ann@example.com",
			},
			uncertain: []string{
				"joann@example.com", "jo.ann@example.com", "jo+ann@example.com", "jo-ann@example.com", "jo_ann@example.com", "d'ann@example.com",
				"ann@example.com.au", "ann@example.community", "ann@example.com-x.net", "éann@example.com", "jo%2Eann%40example.com",
				"ann@example.com%2Eau", `{"to":"jo\u002eann@example.com"}`, `CORP\tann@example.com`, `{"ann@example.com":{"n":1}}`, "{'ann@example.com': 1}",
				"\x1f\x8b\x08\x00", "\x00\x00\x00\x00\x01\x1eann@example.com", "\x0a\x0fann@example.com\x10\x01", "Latin-1: \xe9",
			},
			others: []string{"", "anne@example.com", "ann@example.org", "ann example.com", "a\tb\r\n\x1b[0m", "日本語"},
		},
		"42": {
			matched: []string{
				"42", "user 42.", "user=42&x=1", "/v1/users/42/orders", "user:42:cart", "#42", "(42)", "7,42,lamp", "lamp,7,42", "200 42 GET", "用户42登录",
				`{"id":42}`, `{"id":"42"}`, `[41,42]`, "ids [41,42]", "user 42: login", "10:00:00 +0100 42 login", "user 42, 43",
			},
			uncertain: []string{
				"421", "142", "4.42", "42.5", "-42", ".42", "10.0.0.42", "09:42:00", "T09:42", "1942-01-01", "2027-42", "1/42/2027", "42,000", "1,42", "x42",
				"user-42", "user_42", "fe80::42", "aa:42:bb", "1e+42", "+47 555 42", "550e8400-42-a716", `{"id":-42}`, `{"id":42.5}`, `{"42":1}`, "42=x",
				`{"k42":1}`, "%42", `{"card":"4111 42 1111"}`,
			},
			others: []string{"4 2", `{"a":"\u0042"}`, `{"id":24}`},
		},
		"Renée Aas": {
			matched: []string{
				"RENÉE AAS", "name=Ren%C3%A9e+Aas", "Ren%E9e%20Aas", `user=Ren\xC3\xA9e Aas`, "upload Rene\u0301e Aas.pdf", "Renée\u00a0Aas’s",
				`{"name":"Ren\u00e9e Aas"}`, `{"note":"Call Renée Aas now"}`, "Ren\xe9e Aas",
			},
			uncertain: []string{"Renée Aasen", "Renée Aas-Berg", "Anne-Renée Aas", `{"full_name":"Marie Renée Aas"}`},
			others:    []string{"Renee Aas", "Renèe Aas", "Renée Aaś"},
		},
		"phone": {
			matched: []string{`{"item":"phone"}`, "lost my phone, sadly", "item=phone"},
			uncertain: []string{
				`{"phone":"555"}`, `{"phone_number":1}`, "phone=555", "/x?phone=555", "user[phone]=5", "phone: 555", "phone = 555", "<phone>5</phone>", "<c:phone/>", "{'phone': 5}",
				`INFO {"a":1, "home phone no": 5}`, `{"m":"{\"phone\":5}"}`, `q=%7B%22phone%22%3A5`, `{"item":"iphone"}`,
			},
			others: []string{`{"telephone":"555"}`, "telephone=555"},
		},
		"+47 555 0103": {
			matched:   []string{`{"phone":"+47 555 0103"}`, "tel=%2B47+555+0103&x=1", "sms to +47 555 0103 sent"},
			uncertain: []string{"+47 555 01034", "+47 555 0103 4", "call 47 555 0103"},
		},
		"10.0.0.4":           {matched: []string{"10.0.0.4:8080", "10.0.0.4 - - [09/Jan]", "from 10.0.0.4."}, uncertain: []string{"10.0.0.42", "110.0.0.4", "10.0.0.4.nip.io"}},
		"2001:db8::1":        {matched: []string{"[2001:DB8::1]:443"}, uncertain: []string{"2001:db8::1:5", "2001:db8::1a"}},
		"ann":                {matched: []string{"@ann hi", `CORP\ann`, "/home/ann/x"}, uncertain: []string{"ann@x.org", "ann.lee", "ann+a@x.org", "ann%40x.org"}, others: []string{`{"channel":1}`}},
		"YWxpY2U=":           {matched: []string{`{"id":"YWxpY2U="}`, "id=YWxpY2U= n=1", "id=YWxpY2U%3D&n=1"}},
		"phone=":             {uncertain: []string{"phone=555"}},
		`"phone":`:           {uncertain: []string{`{"phone": 5}`}},
		"nancy":              {matched: []string{`CORP\nancy`, `{"u":"CORP\\nancy"}`}},
		"Brien":              {uncertain: []string{"O'Brien", "O’Brien"}},
		"Иван":               {matched: []string{"для ИВАН,", "%D0%98%D0%B2%D0%B0%D0%BD"}, uncertain: []string{"Иванов"}},
		"田中":                 {matched: []string{`{"n":"田中"}`, "「田中」"}, uncertain: []string{"田中太郎"}},
		"김민":                 {matched: []string{"\u1100\u1175\u11b7\u1106\u1175\u11ab"}, uncertain: []string{"김민수"}},
		"Việt":               {matched: []string{"Vi\u00ea\u0323t", "VIE\u0323\u0302T"}},
		"Yılmaz":             {matched: []string{"yılmaz"}, uncertain: []string{"YILMAZ"}},
		"ismail":             {matched: []string{"İsmail", "I\u0307SMAIL"}},
		`"id":42`:            {matched: []string{`{"id":42}`, `{"m":"{\"id\":42}"}`}, uncertain: []string{`{"id":421}`}},
		"liv%40example.net":  {matched: []string{"to=liv%40example.net", "liv@example.net"}, uncertain: []string{"oliv%40example.net"}},
		"ann+a@example.com":  {matched: []string{"ann+a@example.com", "ann%2Ba%40example.com"}, uncertain: []string{"ann a@example.com"}},
		"https://x.org/~ann": {matched: []string{`{"u":"https:\/\/x.org\/~ann"}`}, uncertain: []string{`{"https://x.org/~ann":1}`}},
	} {
		// Padding reaches the probes, and a list reaches the hash.
		v.check(t, Criteria{Contains: []string{value}})
		v.check(t, Criteria{Contains: []string{value, value + "zq", "zq1", "zq2", "zq3"}})
		pad := func(payloads []string) (padded []string) {
			for _, payload := range payloads {
				padded = append(padded, payload+strings.Repeat("\n", 40))
			}
			return padded
		}
		verdicts{pad(v.matched), pad(v.uncertain), pad(v.others)}.check(t, Criteria{Contains: []string{value}})
	}
}

func TestSubstringsMatchAnywhereButInNames(t *testing.T) {
	verdicts{
		matched:   []string{"joann@example.com", `{"to":"JOANN%40example.com"}`, "\x00\x00\x00\x00\x01\x1eann@example.com"},
		uncertain: []string{`{"joann@example.com":1}`, "joann@example.com=1", "\x1f\x8b\x08\x00"},
		others:    []string{"ann@example.org"},
	}.check(t, Criteria{Contains: []string{"ann@example.com"}, Substring: true})
}

// FuzzContains checks that neither the probes nor the hash lose a value, and that a list finds what its values do.
func FuzzContains(f *testing.F) {
	f.Add("ann|an|ann lee|42|é", `{"ann":"Ann+Lee 4,42 \u00e9%C3%A9\\x41","b":[42,"{\"an\":1}"]}`)
	f.Add("strasse|it's", "a long line about the Straße, where it’s wet")
	f.Add("a=b|1|x:|:", "\x0a\x08\x12\x06\x12\x04\x2a\x02\x18\x01")
	f.Fuzz(func(t *testing.T, list, data string) {
		values := strings.Split(list, "|")
		all, err := NewMatcher(Criteria{Contains: append(slices.Clone(values), "zq1", "zq2", "zq3", "zq4")})
		if err != nil {
			return
		}
		row := &segment.Row{Payload: []byte(data)}
		together := all.Test(row, false)
		for i, value := range values {
			alone := mustMatcher(t, Criteria{Contains: []string{value}}).Test(row, false)
			inList := slices.Contains(together.Hits, Hit{Value: i, Kind: Exact})
			if utf8.ValidString(data) && inList != (alone.Verdict == Matched) {
				t.Fatalf("%q: %+v alone, but %+v in the list", value, alone, together)
			}
			isPlain := !strings.ContainsAny(value, "\u0307") && kindOf([]byte(value)) == utf8Text
			if found := mustMatcher(t, Criteria{Contains: []string{value}}).Test(&segment.Row{Payload: []byte("a value: " + value)}, false); isPlain && found.Verdict == NoMatch {
				t.Fatalf("%q was not found as it is", value)
			}
		}
	})
}

func BenchmarkMatcher(b *testing.B) {
	row := &segment.Row{Payload: []byte(`{"time":"2027-01-04T09:30:00.125Z","customer":{"id":1234567,"email":"user1234567@example.org"},"item":"lamp","note":"leave it at the door, please","total":17.25}`)}
	for _, n := range []int{1, 100_000} {
		var ids, addresses []string
		for i := range n {
			ids, addresses = append(ids, fmt.Sprint(7_000_000+i)), append(addresses, fmt.Sprintf("user%d@example.com", 7_000_000+i))
		}
		for name, c := range map[string]Criteria{"contains": {Contains: addresses}, "where": {Where: map[string][]string{"customer.id": ids}}} {
			b.Run(fmt.Sprint(name, n), func(b *testing.B) {
				m, err := NewMatcher(c)
				if err != nil {
					b.Fatal(err)
				}
				for b.Loop() {
					m.Test(row, false)
				}
			})
		}
	}
}
