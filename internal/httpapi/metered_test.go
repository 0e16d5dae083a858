package httpapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// teamTokens returns a file of tokens that may append, and each token by its name.
func teamTokens(t *testing.T, names ...string) (*access.Tokens, map[string]string) {
	secrets, text, path := map[string]string{}, "", filepath.Join(t.TempDir(), "tokens")
	for _, name := range names {
		secrets[name] = access.NewToken()
		entry, err := access.NewEntry(name, access.Append, secrets[name])
		if err != nil {
			t.Fatal(err)
		}
		text += entry.Line() + "\n"
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := access.Open(path, discard(), func([]string, func()) (io.Closer, error) { return io.NopCloser(nil), nil })
	if err != nil {
		t.Fatal(err)
	}
	return tokens, secrets
}

func TestQuietCallerAppendsBesideWaitingAppends(t *testing.T) {
	tokens, secrets := teamTokens(t, "heavy", "quiet")
	for name, c := range map[string]struct{ query, body string }{
		"requests":        {"?ack=local", "a"},
		"memory":          {"?ack=local", strings.Repeat("a", 1<<20)},
		"mirrored":        {"?ack=mirrored", "a"},
		"mirrored memory": {"?ack=mirrored", strings.Repeat("a", 100<<10)},
	} {
		t.Run(name, func(t *testing.T) {
			admitted, stored := make(chan bool), make(chan struct{})
			h := handlerOf(setup{
				Epoch: 1, Shards: 1, Bodies: newBodies(16 << 20), Tokens: tokens,
				Writer: &writer{append: func(_ context.Context, stream string, _ []segment.Row, _ localtier.Ack) (localtier.Result, error) {
					if stream == "heavy" {
						admitted <- true
						<-stored
					}
					return localtier.Result{}, nil
				}},
			})
			send := func(team string) int {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/streams/"+team+"/rows"+c.query, strings.NewReader(c.body))
				r.Header.Set("Authorization", "Bearer "+secrets[team])
				h.ServeHTTP(w, r)
				return w.Code
			}
			var senders sync.WaitGroup
			for more := true; more; more = <-admitted {
				senders.Go(func() {
					if send("heavy") != http.StatusOK {
						admitted <- false
					}
				})
			}
			if code := send("quiet"); code != http.StatusOK {
				t.Errorf("the quiet caller got %d", code)
			}
			close(stored)
			senders.Wait()
		})
	}
}
