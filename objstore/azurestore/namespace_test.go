package azurestore

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func TestFirstWriteChecksTheNamespace(t *testing.T) {
	const entry = `<EnumerationResults><Blobs><Blob><Name>%s</Name><Properties>%s<Content-Length>0</Content-Length></Properties></Blob></Blobs><NextMarker/></EnumerationResults>`
	for name, c := range map[string]struct {
		listing string
		want    error
		lists   int64
	}{
		"hierarchical":     {fmt.Sprintf(entry, "tier/a", "<ResourceType>directory</ResourceType>"), objstore.ErrUnsupported, 2},
		"flat":             {fmt.Sprintf(entry, "tier/a/1", ""), nil, 1},
		"an empty page":    {emptyListing, nil, 2},
		"a failed listing": {"", nil, 2},
	} {
		var lists atomic.Int64
		d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case r.Method == http.MethodPut:
				w.Header().Set("ETag", `"1"`)
				w.WriteHeader(http.StatusCreated)
			case query.Get("prefix") == "tier/a":
				lists.Add(1)
				fmt.Fprint(w, c.listing)
			default:
				w.WriteHeader(http.StatusForbidden)
			}
		})
		want(t, d.checkNamespace(t.Context()), nil)
		want(t, put(t.Context(), d, "a/1", "rows"), c.want)
		want(t, put(t.Context(), d, "a/2", "rows"), c.want)
		if lists.Load() != c.lists {
			t.Errorf("%s: %d listings, want %d", name, lists.Load(), c.lists)
		}
	}
}

func TestEveryRequestNamesThePinnedAPIVersion(t *testing.T) {
	d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Values("x-ms-version"); !slices.Equal(got, []string{"2026-02-06"}) {
			t.Errorf("%s %s has the version %q", r.Method, r.URL.Path, got)
		}
		w.WriteHeader(http.StatusForbidden)
	})
	for name, call := range calls(t.Context(), d) {
		if err := call(); name != "settings" { // it reports denied settings as unknown
			want(t, err, objstore.ErrDenied)
		}
	}
}
