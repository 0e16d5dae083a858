package httpapi

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline/strandline/localtier"
)

func TestLiveListingWithoutTheOwner(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		for _, name := range []string{"again", "deleted", "emptied", "kept"} {
			s.appendAs(localtier.AckShared, name, "published")
		}
		for _, name := range []string{"again", "deleted", "first"} {
			if _, err := s.cat.DeleteStream(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		emptied, err := s.cat.Stream(t.Context(), "emptied")
		if err == nil {
			_, err = s.cat.TrimStream(t.Context(), "emptied", emptied.Last.Next())
		}
		if err != nil {
			t.Fatal(err)
		}
		s.mirror("again")
		s.mirror("new")
		s.loseOwner()
		for query, want := range map[string]string{
			"":                              "again deleted emptied first kept new",
			"live=true":                     "again kept new",
			"live=true&after=again&limit=1": "kept",
			"live=true&prefix=n":            "new",
		} {
			var names []string
			body := s.expect("GET /v1/streams?"+query, "", http.StatusOK, "").Body.String()
			for _, match := range regexp.MustCompile(`"stream":"(\w+)"`).FindAllStringSubmatch(body, -1) {
				names = append(names, match[1])
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("%q: listed %q, want %q", query, got, want)
			}
		}
		s.expect("GET /v1/streams?live=true&limit=1", "", http.StatusOK, `"live_from":{"epoch":1,"seq":3}`)
	})
}
