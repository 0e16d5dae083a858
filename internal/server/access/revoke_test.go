package access

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// reloadedByHand loads a token file that the test reloads itself.
func reloadedByHand(t *testing.T, lines ...string) *rig {
	t.Helper()
	r := &rig{file: filepath.Join(t.TempDir(), "tokens")}
	r.write(t, lines...)
	tokens, err := load(r.file, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	r.Tokens = tokens
	return r
}

func TestInvalidFileStillRevokes(t *testing.T) {
	leaked, leakedEntry := entryOf(t, "leaked", "read")
	kept, keptEntry := entryOf(t, "kept", "read")
	added, addedEntry := entryOf(t, "added", "read")
	namesake, widened := addedEntry, keptEntry
	namesake.Name, widened.Scopes = keptEntry.Name, []string{Read, Admin}
	tooMany := []string{addedEntry.Line()}
	for i := range MaxTokens {
		_, e := entryOf(t, "n"+strconv.Itoa(i), "read")
		tooMany = append(tooMany, e.Line())
	}
	for name, c := range map[string]struct {
		lines       []string
		mode        os.FileMode
		kept, added bool
	}{
		"empty":                  {mode: 0o600},
		"only a comment":         {lines: []string{"# revoked"}, mode: 0o600},
		"a cut line":             {[]string{keptEntry.Line(), "third read sha256:12", addedEntry.Line()}, 0o600, true, true},
		"its own line is cut":    {[]string{leakedEntry.Line()[:30], keptEntry.Line()}, 0o600, true, false},
		"a duplicate name":       {[]string{namesake.Line(), keptEntry.Line()}, 0o600, true, true},
		"too many tokens":        {append(tooMany, keptEntry.Line()), 0o600, true, false},
		"too large":              {[]string{keptEntry.Line(), addedEntry.Line(), strings.Repeat("#", maxFileBytes)}, 0o600, true, false},
		"world-writable":         {[]string{keptEntry.Line(), addedEntry.Line()}, 0o666, true, false},
		"world-writable, raised": {[]string{widened.Line()}, 0o666, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := reloadedByHand(t, leakedEntry.Line(), keptEntry.Line())
			ended := map[string]bool{}
			for _, token := range []string{leaked, kept} {
				stop, _, err := r.Connect(token, "a Kafka client", func() { ended[token] = true })
				if err != nil {
					t.Fatal(err)
				}
				defer stop()
			}
			r.write(t, c.lines...)
			if err := os.Chmod(r.file, c.mode); err != nil {
				t.Fatal(err)
			}
			r.reload()
			works := func(token string) bool {
				v, _ := r.decide(Read, header(token))
				return v == granted
			}
			if works(leaked) || !ended[leaked] {
				t.Errorf("the removed token: works %v, session ended %v", works(leaked), ended[leaked])
			}
			if works(kept) != c.kept || ended[kept] == c.kept || works(added) != c.added {
				t.Errorf("the kept token works: %v, its session ended: %v; the added token works: %v", works(kept), ended[kept], works(added))
			}
			if !r.Stats().Broken {
				t.Error("the file is not reported as invalid")
			}
		})
	}
}

func TestRemovingTheLastTokenEndsFollowsAndPulls(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		token, e := entryOf(t, "one", "read")
		r := reloadedByHand(t, e.Line())
		ended := false
		waiting := r.Guard(Read, http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
			r.write(t)
			r.reload()
			ended = req.Context().Err() != nil
		}))
		req := httptest.NewRequestWithContext(t.Context(), method, "/", nil)
		req.Header["Authorization"] = header(token)
		waiting.ServeHTTP(httptest.NewRecorder(), req)
		if !ended {
			t.Errorf("a waiting %s outlived its token", method)
		}
	}
}
