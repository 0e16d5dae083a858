//go:build unix

package s3test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/objstore"
)

// keyring is a store that accepts writes signed with one access key, or with any if that is empty.
type keyring struct {
	mu       sync.Mutex
	accepted string
	mismatch bool // refuse the next request as if its secret key were wrong
	last     string
	refused  int
}

func (k *keyring) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	k.mu.Lock()
	defer k.mu.Unlock()
	k.last, _, _ = strings.Cut(credential, "/")
	switch {
	case k.mismatch:
		k.mismatch = false
		k.refused++
		xmlAnswer(w, http.StatusForbidden, "<Error><Code>SignatureDoesNotMatch</Code></Error>")
	case k.accepted != "" && k.last != k.accepted:
		k.refused++
		xmlAnswer(w, http.StatusForbidden, "<Error><Code>InvalidAccessKeyId</Code></Error>")
	case r.Method == http.MethodGet:
		xmlAnswer(w, http.StatusOK, "<ListBucketResult><Name>"+bucket+"</Name></ListBucketResult>")
	default:
		w.Header().Set("ETag", `"e1"`)
	}
}

func (k *keyring) accept(key string, mismatch bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.accepted, k.mismatch, k.refused = key, mismatch, 0
}

func (k *keyring) seen() (last string, refused int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last, k.refused
}

// rotated replaces a long-lived key in its file while the driver is open.
func rotated(t *testing.T, open Opener) {
	Lonely(t)
	file := written(t, "")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	write := func(text string) { check(t, os.WriteFile(file, []byte(text), 0o600), nil) }
	rotate := func(key, secret string) { write("[default]\n" + profileText(issued{key: key, secret: secret})) }
	rotate("AKID-1", "secret-1")
	k := &keyring{}
	server := httptest.NewServer(k)
	t.Cleanup(server.Close)
	store := mustStore(t, mustOpen(t, open, Target{Endpoint: strings.TrimPrefix(server.URL, "http://"), Bucket: bucket}))
	put := func(want error) {
		t.Helper()
		_, err := store.PutOnce(t.Context(), "k", []byte("x"), nil)
		check(t, err, want)
	}

	// The old key is revoked before the file is replaced.
	k.accept("AKID-2", false)
	put(objstore.ErrDenied)
	if _, refused := k.seen(); refused != 1 {
		t.Errorf("a revoked key was sent %d times, want once", refused)
	}
	rotate("AKID-2", "secret-2")
	put(nil)

	// Only the secret changes.
	k.accept("AKID-2", true)
	rotate("AKID-2", "secret-3")
	put(nil)

	// An empty file changes nothing, even when a refusal makes the driver read it.
	k.accept("AKID-2", true)
	write("")
	put(nil)

	// The old key is still valid, so no refusal prompts the change.
	k.accept("", false)
	rotate("AKID-4", "secret-4")
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		put(nil)
		if last, _ := k.seen(); last == "AKID-4" {
			break
		} else if time.Now().After(end) {
			t.Fatalf("requests are still signed with %s", last)
		}
	}
}
