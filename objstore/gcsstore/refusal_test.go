package gcsstore

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

func isThrottled(err error) bool {
	var e *objstore.Error
	return errors.As(err, &e) && e.Throttled
}

func TestDocumentedErrors(t *testing.T) {
	for _, c := range []struct {
		status      int
		reason      string
		write, read error
		throttled   bool
	}{
		{307, "temporaryRedirect", objstore.ErrInvalid, objstore.ErrInvalid, false},
		{400, "invalid", objstore.ErrInvalid, objstore.ErrInvalid, false},
		{401, "required", objstore.ErrDenied, objstore.ErrDenied, false},
		{403, "forbidden", objstore.ErrDenied, objstore.ErrDenied, false},
		{403, "retentionPolicyNotMet", objstore.ErrDenied, objstore.ErrDenied, false},
		{403, "rateLimitExceeded", objstore.ErrUnavailable, objstore.ErrUnavailable, true},
		{408, "", objstore.ErrAmbiguous, objstore.ErrUnavailable, false},
		{409, "conflict", objstore.ErrConflict, objstore.ErrConflict, false},
		{412, "conditionNotMet", objstore.ErrExists, objstore.ErrDenied, false},
		{412, "orgPolicyConstraintFailed", objstore.ErrDenied, objstore.ErrDenied, false},
		{429, "rateLimitExceeded", objstore.ErrUnavailable, objstore.ErrUnavailable, true},
		{502, "", objstore.ErrAmbiguous, objstore.ErrUnavailable, false},
		{503, "backendError", objstore.ErrAmbiguous, objstore.ErrUnavailable, true},
	} {
		t.Run(fmt.Sprint(c.status, c.reason), func(t *testing.T) {
			var requests atomic.Int64
			d := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.Header().Set("Retry-After", "7")
				w.Header().Set("Location", "/elsewhere")
				gcstest.Refuse(w, c.status, c.reason, "text")
			})
			_, err := put(t.Context(), d, once)
			wantKind(t, err, c.write)
			_, err = d.Head(t.Context(), "key")
			wantKind(t, err, c.read)
			if isThrottled(err) != c.throttled || objstore.RetryAfter(err) != 7*time.Second || requests.Load() != 2 {
				t.Errorf("got %#v after %d requests", err, requests.Load())
			}
		})
	}
}

func TestMissingBucketIsNotAMissingObject(t *testing.T) {
	checkMissingBucket(t, serve(t, gcstest.New().ServeHTTP))
}

func checkMissingBucket(t *testing.T, endpoint string) {
	ctx, cfg := t.Context(), Config{Endpoint: endpoint, Bucket: "missing"}
	d := dial(t, cfg)
	_, opening := Open(ctx, cfg)
	_, head := d.Head(ctx, "key")
	_, get := read(ctx, d)
	_, complete := d.Complete(ctx, "key", "id", []objstore.Part{{Number: 1, ETag: "a"}}, once)
	for i, err := range []error{opening, head, get, complete, d.Abort(ctx, "key", "id"), d.deleteBatch(ctx, []string{"key"})} {
		if !errors.Is(err, objstore.ErrInvalid) || errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestUnexplained404NeedsAListing(t *testing.T) {
	for page, want := range map[string]error{
		`{"kind":"storage#objects"}`: objstore.ErrNotFound,
		`{"kind":"storage#objects","items":[{"name":"prod/key2","generation":"7"}]}`: objstore.ErrNotFound,
		`{"kind":"storage#objects","items":[{"name":"prod/key","generation":"7"}]}`:  objstore.ErrUnavailable,
		`{"kind":"storage#objects","nextPageToken":"a"}`:                             objstore.ErrUnavailable,
		`{}`: objstore.ErrUnavailable,
	} {
		s := newSite(t)
		s.inject(objstore.OpHead, 0, googleError(404, "notFound"))
		s.inject(objstore.OpList, 0, faultproxy.Status{Code: 200, Body: page})
		_, err := s.through.Head(t.Context(), "key")
		wantKind(t, err, want)
	}
}

func batchPart(i int, status faultproxy.Status) string {
	return fmt.Sprintf("--b\nContent-Type: application/http\nContent-ID: <response-delete+%d>\n\nHTTP/1.1 %d X\n\n%s\n", i, status.Code, status.Body)
}

func TestDeleteReportsEachKey(t *testing.T) {
	s := newSite(t)
	body := batchPart(1, googleError(403, "objectUnderActiveHold")) + batchPart(0, faultproxy.Empty(204)) +
		batchPart(2, googleError(429, "rateLimitExceeded")) + batchPart(3, googleError(404, "notFound")) + batchPart(4, faultproxy.Page(404)) + "--b--\n"
	s.inject(objstore.OpDelete, 1, faultproxy.Status{Code: 200, ContentType: "multipart/mixed; boundary=b", Body: body})
	results, err := s.through.Delete(t.Context(), []string{"deleted", "held", "throttled", "absent", "misrouted", "omitted"})
	must(t, err)
	for i, want := range []error{nil, objstore.ErrDenied, objstore.ErrUnavailable, nil, objstore.ErrAmbiguous, objstore.ErrAmbiguous} {
		wantKind(t, results[i].Err, want)
	}
}

func FuzzResponses(f *testing.F) {
	f.Add([]byte(batchPart(0, faultproxy.Empty(204)) + batchPart(1, googleError(404, "notFound")) + "--b--\n"))
	f.Add([]byte(`<Error><Code>NoSuchKey</Code></Error>`))
	f.Add([]byte(`{"kind":"storage#objects","items":[{"name":"a","generation":"7","size":"1"}]}`))
	f.Add([]byte(`{"kind":"storage#bucket","lifecycle":{"rule":[{"action":{"type":"Delete"},"condition":{"age":999999,"matchesPrefix":["_uploads@/"]}}]}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		parseError(body)
		outcomes, _ := parseBatch("multipart/mixed; boundary=b", body)
		for id, refused := range outcomes {
			if refused == nil && !bytes.Contains(body, []byte(" 20")) {
				t.Errorf("%s succeeded without a status of success", id)
			}
		}
		var page listing
		if decode(body, &page) == nil && slices.ContainsFunc(page.Items, func(o object) bool { return !isGeneration(o.info("").ETag) }) {
			t.Errorf("accepted %v", page)
		}
		var b bucket
		if decode(body, &b) != nil {
			return
		}
		if s := b.settings(s3wire.Space{}); s.SoftDelete < 0 || s.AbortsAfter < 0 {
			t.Errorf("overflow in %+v", s)
		}
	})
}
