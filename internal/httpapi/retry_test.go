package httpapi

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestProducerRetryAndEpochTime(t *testing.T) {
	s := newSite(t, 1)
	call := func(method, path, body string) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), method, s.owner.URL+"/v1/streams/"+path, strings.NewReader(body))
		s.must(err)
		req.Header.Set("Content-Type", ndjsonType)
		res, err := http.DefaultClient.Do(req)
		s.must(err)
		out, err := io.ReadAll(res.Body)
		s.must(err)
		s.must(res.Body.Close())
		return res.StatusCode, string(out)
	}
	const (
		epoch   = `"ts":"1970-01-01T00:00:00Z"`
		timed   = `{"payload":"x",` + epoch + "}\n"
		untimed = `{"payload":"x"}` + "\n"
	)
	for _, c := range []struct {
		stream, sequence, body string
		want                   int
	}{
		{"a", "1", timed, http.StatusOK},
		{"a", "1", timed, http.StatusOK},
		{"a", "1", untimed, http.StatusConflict},
		{"b", "1", timed, http.StatusConflict},
		{"a", "2", untimed + timed, http.StatusOK},
		{"a", "2", untimed + timed, http.StatusOK},
		{"a", "2", timed + untimed, http.StatusConflict},
		{"a", "2", `{"payload":"y"}` + "\n" + timed, http.StatusConflict},
		{"a", "1", timed, http.StatusConflict},
	} {
		if status, out := call(http.MethodPost, c.stream+"/rows?producer=p&sequence="+c.sequence, c.body); status != c.want {
			t.Errorf("%+v: %d %s", c, status, out)
		}
	}
	if _, out := call(http.MethodGet, "a/rows", ""); strings.Count(out, "\n") != 3 || strings.Count(out, epoch) != 2 {
		t.Errorf("want three rows, two of them from 1970:\n%s", out)
	}
}
