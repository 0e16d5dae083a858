package access

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func basic(userPassword string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(userPassword))
}

func TestBasicAuthentication(t *testing.T) {
	t.Parallel()
	token, entry := entryOf(t, "shipper", "read")
	guarded := open(t, entry.Line()).Guard(Read, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	valid := basic("anyone:" + token)
	for name, c := range map[string]struct {
		authorization string
		header        []string
		want          int
	}{
		"password":             {valid, nil, 200},
		"no user":              {basic(":" + token), nil, 200},
		"Node's fetch":         {valid, []string{"Sec-Fetch-Mode", "cors", "Accept-Language", "*", "User-Agent", "node"}, 200},
		"PowerShell":           {valid, []string{"User-Agent", "Mozilla/5.0 PowerShell/7"}, 200},
		"own page":             {valid, []string{"Sec-Fetch-Site", "same-origin"}, 200},
		"own page, plain HTTP": {valid, []string{"Origin", "http://example.com"}, 200},
		"bearer, other site":   {"Bearer " + token, []string{"Sec-Fetch-Site", "cross-site"}, 200},
		"token as user":        {basic(token + ":"), nil, 401},
		"no colon":             {basic(token), nil, 401},
		"unknown":              {basic(":" + NewToken()), nil, 401},
		"invalid base64":       {valid + "!", nil, 401},
		"image":                {valid, []string{"Sec-Fetch-Site", "cross-site"}, 403},
		"sibling host":         {valid, []string{"Sec-Fetch-Site", "same-site"}, 403},
		"other origin":         {valid, []string{"Origin", "http://example.com:81"}, 403},
		"sandboxed frame":      {valid, []string{"Origin", "null"}, 403},
		"image, plain HTTP":    {valid, []string{"User-Agent", "Mozilla/5.0", "Accept-Language", ""}, 403},
	} {
		r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", c.authorization)
		for i := 0; i < len(c.header); i += 2 {
			r.Header.Set(c.header[i], c.header[i+1])
		}
		guarded.ServeHTTP(w, r)
		if challenge := w.Header().Get("WWW-Authenticate"); w.Code != c.want || strings.Contains(challenge, "Basic") {
			t.Errorf("%s: status %d with the challenge %q, want %d", name, w.Code, challenge, c.want)
		}
	}
}

func FuzzPresented(f *testing.F) {
	f.Add("me:" + NewToken())
	f.Add(":a\r\nb")
	f.Fuzz(func(t *testing.T, text string) {
		for _, value := range []string{basic(text), "basic " + text} {
			if token := Presented([]string{value}); token != "" && checkToken(token) != nil {
				t.Fatalf("%q yields %q, which must not be forwarded", value, token)
			}
		}
	})
}
