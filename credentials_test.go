package strandline_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/objstore"
)

// misleadEnvironment makes any use of the usual AWS sources fail.
func misleadEnvironment(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_PROFILE", "absent")
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "environment")
}

// urlsOfBothDrivers returns two stores in a bucket.
func urlsOfBothDrivers(endpoint, bucket string) []string {
	return []string{
		"s3://" + bucket + "/a?path-style=true&endpoint=" + endpoint,
		"minio://" + strings.TrimPrefix(endpoint, "http://") + "/" + bucket + "/b?tls=false",
	}
}

func TestEachDBHasItsOwnCredentials(t *testing.T) {
	server := realstore.Minio(t)
	stores := urlsOfBothDrivers(server.URL, server.NewBucket(t))
	misleadEnvironment(t)
	for _, store := range stores {
		o := strandline.Options{Dir: t.TempDir(), Shards: 1, Stores: []string{store}, Credentials: strandline.StaticCredentials(server.AccessKey, server.SecretKey, "")}
		db := open(t, o)
		o.ReadOnly = true
		reader := open(t, o)
		o.Credentials = strandline.StaticCredentials(server.AccessKey, "wrong-secret", "")
		if _, err := strandline.Open(t.Context(), o); !errors.Is(err, objstore.ErrDenied) || strings.Contains(err.Error(), "wrong-secret") {
			t.Errorf("%s with a wrong key: %v", store, err)
		}
		_, err := db.Append(t.Context(), "s", []byte("row"))
		noError(t, errors.Join(err, db.Flush(t.Context())))
		if got, err := payloads(t.Context(), reader, "s", strandline.ReadOptions{}); err != nil || len(got) != 1 {
			t.Errorf("%s: got %q, %v", store, got, err)
		}
	}
}

func TestCredentialsFunc(t *testing.T) {
	misleadEnvironment(t)
	var renewed atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := "ExpiredToken"
		if r.Header.Get("X-Amz-Security-Token") == "token-2" {
			renewed.Store(true)
			code = "AccessDenied"
		}
		http.Error(w, "<Error><Code>"+code+"</Code></Error>", http.StatusForbidden)
	}))
	defer server.Close()
	refuse := func(store string, want error, credentials strandline.CredentialsFunc) {
		t.Helper()
		_, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir(), Stores: []string{store}, Credentials: credentials})
		if !errors.Is(err, want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: got %v, want %v", store, err, want)
		}
	}
	for _, store := range urlsOfBothDrivers(server.URL, "bucket") {
		calls, failure := 0, errors.New("hidden")
		refuse(store, objstore.ErrDenied, func(_ context.Context, given string) (strandline.Credentials, error) {
			if given != store {
				t.Errorf("called for %s, want %s", given, store)
			}
			calls++
			return strandline.Credentials{AccessKey: "key", SecretKey: "hidden", SessionToken: fmt.Sprint("token-", calls)}, nil
		})
		if !renewed.Swap(false) {
			t.Errorf("%s: the expired token was not replaced", store)
		}
		refuse(store, failure, func(context.Context, string) (strandline.Credentials, error) {
			return strandline.Credentials{}, failure
		})
		refuse(store, objstore.ErrDenied, strandline.StaticCredentials("", "", ""))
		refuse(store+"&profile=other", objstore.ErrInvalid, strandline.StaticCredentials("key", "hidden", ""))
	}
}

func TestCredentialsAreNotPrinted(t *testing.T) {
	keys := strandline.Credentials{AccessKey: "hidden", SecretKey: "hidden", SessionToken: "hidden"}
	var out strings.Builder
	fmt.Fprintf(&out, "%+v %#v", keys, &keys)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("opening", "keys", keys, "nested", []strandline.Credentials{keys})
	if strings.Contains(out.String(), "hidden") {
		t.Error(out.String())
	}
}
