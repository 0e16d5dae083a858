package azurestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
)

const (
	secret       = "topsecret"
	emptyListing = `<EnumerationResults><Blobs/><NextMarker/></EnumerationResults>`
)

var once = objstore.PutOptions{IfNoneMatch: true}

func want(t testing.TB, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) || strings.Contains(fmt.Sprint(err), secret) {
		t.Fatalf("got error %v, want %v and no secret", err, kind)
	}
}

func errOf[T any](_ T, err error) error { return err }

func dialed(t testing.TB, url string) *Driver {
	t.Helper()
	d, err := dial(t.Context(), url)
	want(t, err, nil)
	t.Cleanup(func() { want(t, d.Close(), nil) })
	return d
}

func put(ctx context.Context, d *Driver, key, text string) error {
	return errOf(d.Put(ctx, key, strings.NewReader(text), int64(len(text)), once))
}

func remove(ctx context.Context, d *Driver, keys ...string) error {
	return joined(d.Delete(ctx, keys))
}

func removeBatch(ctx context.Context, d *Driver) error {
	return joined(d.deleteBatch(ctx, []string{"a", "b"}))
}

func joined(results []objstore.DeleteResult, err error) error {
	for _, result := range results {
		err = errors.Join(err, result.Err)
	}
	return err
}

func calls(ctx context.Context, d *Driver) map[string]func() error {
	return map[string]func() error{
		"put":           func() error { return put(ctx, d, "k", "rows") },
		"head":          func() error { return errOf(d.Head(ctx, "k")) },
		"list":          func() error { return errOf(d.List(ctx, "", "", "", 1)) },
		"list uploads":  func() error { return errOf(d.ListUploads(ctx, "")) },
		"delete":        func() error { return remove(ctx, d, "k") },
		"delete batch":  func() error { return removeBatch(ctx, d) },
		"create upload": func() error { return errOf(d.CreateUpload(ctx, "k", nil)) },
		"abort":         func() error { return d.Abort(ctx, "k", "id") },
		"settings":      func() error { return errOf(d.Settings(ctx)) },
		"get": func() error {
			_, _, err := d.Get(ctx, "k", objstore.Whole, "")
			return err
		},
	}
}

func scripted(t testing.TB, handler http.HandlerFunc) *Driver {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv(envSAS+"_SCRIPTED", "sig="+secret)
	return dialed(t, "azblob://logs/tier?account=scripted&endpoint="+server.URL)
}

func TestBareResponsesProveNothing(t *testing.T) {
	for _, status := range []int{0, 200, 201, 202, 404, 502} {
		d := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		})
		for name, call := range calls(t.Context(), d) {
			kind := objstore.ErrUnavailable
			if slices.Contains([]string{"put", "delete", "delete batch", "create upload"}, name) {
				kind = objstore.ErrAmbiguous
			}
			t.Run(fmt.Sprint(name, status), func(t *testing.T) { want(t, call(), kind) })
		}
	}
}

func TestErrorCodes(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		kind   error
	}{
		{503, "ServerBusy", objstore.ErrUnavailable},
		{500, "OperationTimedOut", objstore.ErrAmbiguous},
		{400, "Md5Mismatch", objstore.ErrUnavailable},
		{409, "BlobImmutableDueToPolicy", objstore.ErrDenied},
		{412, "LeaseIdMissing", objstore.ErrDenied},
		{403, "AuthenticationFailed", objstore.ErrDenied},
	} {
		var requests atomic.Int64
		d := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("x-ms-error-code", c.code)
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><AuthenticationErrorDetail>%s</AuthenticationErrorDetail></Error>", secret)
		})
		err := put(t.Context(), d, "k", "rows")
		want(t, err, c.kind)
		var e *objstore.Error
		if !errors.As(err, &e) || e.Throttled != (c.status == 503) || requests.Load() != 1 {
			t.Errorf("%s: %#v after %d requests", c.code, e, requests.Load())
		}
	}
}

func TestListStartsOnTheServer(t *testing.T) {
	d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.URL.Query().Get("startFrom"); got != "tier/p/5" {
			t.Errorf("startFrom is %q", got)
		}
		fmt.Fprint(w, "\ufeff"+emptyListing)
	})
	want(t, errOf(d.List(t.Context(), "p/", "p/5", "", 10)), nil)
}

func TestHierarchicalNamespaceIsRefused(t *testing.T) {
	d := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("x-ms-is-hns-enabled", "true")
		fmt.Fprint(w, emptyListing)
	})
	want(t, errOf(Open(t.Context(), d.Name())), objstore.ErrUnsupported)
}

func TestDoctorRefusesSettingsThatKeepData(t *testing.T) {
	for _, c := range []struct{ check, header, properties, advice string }{
		{"versioning", "x-ms-version-id", "", "--enable-versioning"},
		{"object-lock", "x-ms-has-legal-hold", "", "a legal hold"},
		{"object-lock", "x-ms-has-immutability-policy", "", "retention policy"},
		{"soft-delete", "unused", "<DeleteRetentionPolicy><Enabled>true</Enabled><Days>7</Days></DeleteRetentionPolicy>", "--enable-delete-retention"},
	} {
		d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
			for _, name := range []string{c.header, "x-ms-request-id", "ETag"} {
				w.Header().Set(name, "true")
			}
			w.WriteHeader(cmp.Or(map[string]int{"PUT": 201, "DELETE": 202}[r.Method], 200))
			fmt.Fprintf(w, "<StorageServiceProperties>%s</StorageServiceProperties>", c.properties)
		})
		report, err := doctor.Quick(t.Context(), d, doctor.Options{Prefix: "doctor/", Limit: time.Minute})
		want(t, err, nil)
		if got := report.Refused(); len(got) != 1 || got[0].Check != c.check || !strings.Contains(got[0].Detail, c.advice) {
			t.Errorf("%s: refused %+v", c.check, got)
		}
		etag, err := d.putPlaceholder(t.Context(), "k", "")
		if immutable := c.check == "object-lock"; err != nil || (etag == "") != immutable {
			t.Errorf("%s: placeholder %q, %v", c.check, etag, err)
		}
	}
}

func batchResponse(ids ...int) (body string) {
	for _, id := range ids {
		body += fmt.Sprintf("--b\r\nContent-ID: %d\r\n\r\nHTTP/1.1 202 Accepted\r\n\r\n\r\n", id)
	}
	return body + "--b--"
}

// replaying returns a driver whose server sends the stored body in every response.
func replaying(t testing.TB, body *atomic.Pointer[string]) *Driver {
	return scripted(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "multipart/mixed; boundary=b")
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusAccepted)
		}
		fmt.Fprint(w, *body.Load())
	})
}

func TestBatchNeedsEveryResult(t *testing.T) {
	var body atomic.Pointer[string]
	d := replaying(t, &body)
	for response, kind := range map[string]error{
		batchResponse(1, 0): nil,
		batchResponse(0):    objstore.ErrAmbiguous,
		batchResponse(0, 0): objstore.ErrAmbiguous,
		batchResponse(0, 7): objstore.ErrAmbiguous,
		strings.Replace(batchResponse(0, 1), "202", "404", 1): objstore.ErrAmbiguous,
		strings.Replace(batchResponse(0, 1), "202", "403", 1): objstore.ErrDenied,
	} {
		body.Store(&response)
		want(t, removeBatch(t.Context(), d), kind)
	}
}

func TestKeyCannotAddAHeaderToABatch(t *testing.T) {
	d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !strings.Contains(string(body), "a%0D%0Ainjected") || strings.Contains(string(body), "\ninjected") {
			t.Errorf("sent %q: %v", body, err)
		}
		w.WriteHeader(http.StatusForbidden)
	})
	want(t, errOf(d.deleteBatch(t.Context(), []string{"a\r\ninjected: 1", "b"})), objstore.ErrDenied)
}

func FuzzResponse(f *testing.F) {
	f.Add(batchResponse(0, 1))
	f.Add(`<EnumerationResults><Blobs><Blob/></Blobs><NextMarker/></EnumerationResults>`)
	f.Add(`<EnumerationResults><Blobs><Blob><Name>tier/k</Name><Properties><Content-Length>1</Content-Length></Properties></Blob></Blobs><NextMarker/></EnumerationResults>`)
	f.Add(`<BlockList><UncommittedBlocks><Block><Name>` + blockName(newUploadID(time.Unix(1, 0)), beginLabel) + `</Name><Size>1</Size></Block></UncommittedBlocks></BlockList>`)
	var body atomic.Pointer[string]
	d := replaying(f, &body)
	f.Fuzz(func(t *testing.T, response string) {
		body.Store(&response)
		ctx := t.Context()
		for _, err := range []error{errOf(d.List(ctx, "", "", "", 1)), errOf(d.stagedAt(ctx, "k")), removeBatch(ctx, d)} {
			var e *objstore.Error
			if err != nil && !errors.As(err, &e) {
				t.Errorf("an error without a kind: %v", err)
			}
		}
	})
}
