package gcsstore

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

// A separate delete is billed in a cold or soft-deleting bucket, so here it fails and leaves the part.
func TestComposeDeletesItsSourcesIfItMay(t *testing.T) {
	for retained, objects := range map[bool]int{false: 1, true: 3} {
		bucket := gcstest.New()
		d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // the bucket refuses a short body
			r.Body = io.NopCloser(bytes.NewReader(body))
			deletesSources := bytes.Contains(body, []byte("deleteSourceObjects"))
			if strings.HasPrefix(r.URL.Path, "/batch/") || retained && deletesSources {
				gcstest.Refuse(w, http.StatusForbidden, "retentionPolicyNotMet", "")
				return
			}
			bucket.ServeHTTP(w, r)
		})
		id, err := d.CreateUpload(t.Context(), "key", nil)
		must(t, err)
		part, err := d.UploadPart(t.Context(), "key", id, 1, strings.NewReader("rows"), 4)
		must(t, err)
		_, err = d.Complete(t.Context(), "key", id, []objstore.Part{part}, once)
		must(t, err)
		if names := bucket.Names(); len(names) != objects || !slices.Contains(names, "prod/key") {
			t.Errorf("retention policy %t: the bucket holds %q", retained, names)
		}
	}
}
