package gcstest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

func settings(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `{"kind":"storage#bucket","softDeletePolicy":{"retentionDurationSeconds":"0"}}`)
}

func (s *Server) stat(w http.ResponseWriter, r *http.Request) {
	o := s.find(r.PathValue("name"))
	if o == nil {
		refuseMissing(w, r.PathValue("name"))
		return
	}
	respond(w, r, o)
}

func (s *Server) download(w http.ResponseWriter, r *http.Request) {
	o := s.find(r.PathValue("name"))
	switch {
	case r.PathValue("bucket") != Bucket:
		refuseInXML(w, http.StatusNotFound, "NoSuchBucket")
	case o == nil:
		refuseInXML(w, http.StatusNotFound, "NoSuchKey")
	case !matches(o, r.Header.Get("X-Goog-If-Generation-Match")):
		refuseInXML(w, http.StatusPreconditionFailed, "PreconditionFailed")
	case o.Size == 0 && r.Header.Get("Range") != "":
		refuseInXML(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	default:
		w.Header().Set("X-Goog-Generation", strconv.FormatInt(o.Generation, 10))
		for name, value := range o.Metadata {
			w.Header().Set("X-Goog-Meta-"+name, value)
		}
		http.ServeContent(w, r, "", o.TimeCreated, bytes.NewReader(o.content))
	}
}

// matches evaluates a condition on the generation, which is 0 for a missing object.
func matches(o *object, condition string) bool {
	want, err := strconv.ParseInt(condition, 10, 64)
	if err != nil {
		return condition == ""
	}
	return cmp.Or(o, &object{}).Generation == want
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	limit, err := strconv.Atoi(query.Get("maxResults"))
	if err != nil {
		limit = 1000
	}
	page := struct {
		Kind  string   `json:"kind"`
		Items []object `json:"items,omitempty"`
		Next  string   `json:"nextPageToken,omitempty"`
	}{Kind: "storage#objects"}
	from := max(query.Get("startOffset"), query.Get("pageToken"))
	for _, name := range s.Names() {
		o := s.find(name)
		if o == nil || name < from || !strings.HasPrefix(name, query.Get("prefix")) {
			continue
		}
		if len(page.Items) == limit {
			page.Next = name
			break
		}
		page.Items = append(page.Items, selected(r, *o))
	}
	_ = json.NewEncoder(w).Encode(page) // the client may be gone
}
