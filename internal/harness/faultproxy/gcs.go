package faultproxy

import (
	"net/http"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// gcsCallOf reads a request to the JSON API of Google Cloud Storage. Its downloads look like S3's.
// The requests for an upload's temporary objects count as puts, heads, lists and deletes.
func gcsCallOf(r *http.Request) (Call, bool) {
	c := Call{Method: r.Method}
	if r.URL.Path == "/batch/storage/v1" {
		c.Op = objstore.OpDelete
		return c, true
	}
	path, isUpload := strings.CutPrefix(r.URL.Path, "/upload")
	path, ok := strings.CutPrefix(path, "/storage/v1/b/")
	if !ok {
		return c, false
	}
	c.Bucket, path, _ = strings.Cut(path, "/")
	name, isObject := strings.CutPrefix(path, "o/")
	_, movedTo, isMove := strings.Cut(name, "/moveTo/o/")
	switch {
	case isUpload:
		c.Op, c.Key = objstore.OpPut, r.URL.Query().Get("name")
	case isMove && r.Method == http.MethodPost:
		c.Op, c.Key = objstore.OpComplete, movedTo
	case isObject && r.Method == http.MethodPost:
		c.Op, c.Key = objstore.OpComplete, strings.TrimSuffix(name, "/compose")
	case isObject && r.Method == http.MethodGet:
		c.Op, c.Key = objstore.OpHead, name
	case path == "o":
		c.Op = objstore.OpList
	}
	return c, true
}
