//go:build unix

package s3test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

// encryption checks that exactly the requests that begin an object carry the headers. S3 rejects
// them on the others.
func encryption(t *testing.T, open Opener) {
	const header = "x-amz-server-side-encryption"
	with := func(options [2]string) Opener {
		return func(to Target) (objstore.Driver, error) {
			to.SSE, to.SSEKMSKeyID = options[0], options[1]
			return open(to)
		}
	}
	for _, options := range [][2]string{{}, {"AES256"}, {"aws:kms"}, {"aws:kms", "alias/logs"}} {
		s := newScript(t, with(options), refuse(http.StatusForbidden, "AccessDenied"))
		for _, c := range calls() {
			check(t, c.do(t.Context(), s.driver), objstore.ErrDenied)
			r := s.request(t, s.count()-1)
			var want [2]string
			if q := r.URL.Query(); r.Method == http.MethodPut && !q.Has("uploadId") || r.Method == http.MethodPost && q.Has("uploads") {
				want = options
			}
			got := [2]string{r.Header.Get(header), r.Header.Get(header + "-aws-kms-key-id")}
			if signed := strings.Contains(r.Header.Get("Authorization"), header); got != want || signed != (want[0] != "") {
				t.Errorf("%s: headers %q (signed: %t), want %q", c.name, got, signed, want)
			}
		}
	}
	endpoint := newScript(t, open, lost).server.Listener.Addr().String()
	for _, bad := range [][2]string{{"yes"}, {"", "key"}, {"AES256", "key"}, {"aws:kms", "a\nb"}} {
		_, err := with(bad)(Target{Endpoint: endpoint, Bucket: bucket, AccessKey: accessKey, SecretKey: secretKey})
		check(t, err, objstore.ErrInvalid)
	}
}

func wrongRegion(t *testing.T, open Opener) {
	for _, respond := range []http.HandlerFunc{
		func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "ap-south-2")
			refuse(http.StatusMovedPermanently, "PermanentRedirect")(w, r)
		},
		func(w http.ResponseWriter, _ *http.Request) {
			xmlAnswer(w, http.StatusBadRequest, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>ap-south-2</Region></Error>")
		},
	} {
		_, err := newScript(t, open, respond).driver.List(t.Context(), "", "", "", 1)
		check(t, err, objstore.ErrInvalid)
		if !strings.Contains(fmt.Sprint(err), "region=ap-south-2") {
			t.Errorf("the error does not name the region: %v", err)
		}
	}
}

func transitions(t *testing.T, open Opener) {
	for classes, want := range map[string]int{
		"STANDARD_IA ONEZONE_IA INTELLIGENT_TIERING GLACIER_IR WARM": 0,
		"GLACIER STANDARD_IA":      1,
		"STANDARD_IA DEEP_ARCHIVE": 1,
	} {
		rule := "<ID>tiering</ID><Status>Enabled</Status>"
		for class := range strings.FieldsSeq(classes) {
			rule += "<Transition><Days>90</Days><StorageClass>" + class + "</StorageClass></Transition>"
		}
		s := newScript(t, open, plain(http.StatusOK, "application/xml", "<LifecycleConfiguration><Rule>"+rule+"</Rule></LifecycleConfiguration>"))
		got, err := s.driver.Settings(t.Context())
		if err != nil || got.Unknown["Expiry"] != nil || len(got.Expiry) != want {
			t.Errorf("%s: %+v, %v; want %d harmful rules", classes, got, err, want)
		}
	}
}

func folderMarkers(t *testing.T, open Opener) {
	const entry = "<Contents><Key>pre/fix/%s</Key><Size>%d</Size></Contents>"
	listing := fmt.Sprintf(strings.Repeat(entry, 4), "", 0, "a/", 0, "a/empty", 0, "b/", 7)
	s := newScript(t, open, plain(http.StatusOK, "application/xml", "<ListBucketResult>"+listing+"</ListBucketResult>"))
	store, err := objstore.New(s.driver, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for o, err := range store.List(t.Context(), "", "") {
		check(t, err, nil)
		got = append(got, o.Key)
	}
	if want := []string{"a/empty", "b/"}; !slices.Equal(got, want) {
		t.Errorf("listed %q, want %q", got, want)
	}
}

func noPartChecksum(t *testing.T, open Opener) {
	s := newScript(t, open, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Amz-Checksum-Crc32c") != "":
			plain(http.StatusBadRequest, "application/xml", "<Error><Code>InvalidRequest</Code><Message>Checksum Type mismatch</Message></Error>")(w, r)
		case r.Header.Get("Content-Md5") != "":
			refuse(http.StatusNotImplemented, "NotImplemented")(w, r)
		default:
			w.Header().Set("ETag", `"part"`)
			plain(http.StatusOK, "text/plain", "")(w, r)
		}
	})
	for _, want := range []error{objstore.ErrUnavailable, objstore.ErrUnavailable, nil} {
		_, err := s.driver.UploadPart(t.Context(), "key", "id", 1, strings.NewReader("x"), 1)
		check(t, err, want)
	}
}
