package gcstest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Bucket is the only bucket of a Server.
const Bucket = "logs"

// Server is an http.Handler. Set its fields before the first request.
type Server struct {
	// RewriteInterval is the least time between a write to a name and the next write or delete.
	RewriteInterval time.Duration

	mux        *http.ServeMux
	mu         sync.Mutex
	objects    map[string]*object
	generation int64
}

// object is immutable once it is stored.
type object struct {
	Name        string            `json:"name"`
	Generation  int64             `json:"generation,string"`
	Size        int               `json:"size,string"`
	TimeCreated time.Time         `json:"timeCreated"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	CRC32C      string            `json:"crc32c,omitempty"`
	content     []byte
}

// New returns a server with an empty bucket.
func New() *Server {
	s := &Server{mux: http.NewServeMux(), objects: map[string]*object{}, generation: time.Now().UnixMicro()}
	for pattern, handle := range map[string]http.HandlerFunc{
		"GET /storage/v1/b/{bucket}":                         settings,
		"GET /storage/v1/b/{bucket}/o":                       s.list,
		"GET /storage/v1/b/{bucket}/o/{name}":                s.stat,
		"DELETE /storage/v1/b/{bucket}/o/{name}":             s.delete,
		"POST /storage/v1/b/{bucket}/o/{name}/compose":       s.compose,
		"POST /storage/v1/b/{bucket}/o/{name}/moveTo/o/{to}": s.move,
		"POST /upload/storage/v1/b/{bucket}/o":               s.insert,
	} {
		s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.PathValue("bucket") != Bucket {
				Refuse(w, http.StatusNotFound, "notFound", "The specified bucket does not exist.")
				return
			}
			handle(w, r)
		})
	}
	s.mux.HandleFunc("POST /batch/storage/v1", s.batch)
	s.mux.HandleFunc("GET /{bucket}/{name...}", s.download)
	return s
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// Names returns the names of all objects, in order.
func (s *Server) Names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

func (s *Server) find(name string) *object {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.objects[name]
}

// Refuse sends an error in the format of the JSON API.
func Refuse(w http.ResponseWriter, status int, reason, message string) {
	w.Header().Set("Content-Type", "application/json; charset=UTF-8")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error":{"code":%d,"message":%[3]q,"errors":[{"domain":"global","reason":%[2]q,"message":%[3]q}]}}`, status, reason, message)
}

func refuseMissing(w http.ResponseWriter, name string) {
	Refuse(w, http.StatusNotFound, "notFound", "No such object: "+Bucket+"/"+name)
}

func refuseInXML(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<?xml version='1.0' encoding='UTF-8'?><Error><Code>%s</Code></Error>", code)
}

// respond omits the metadata unless the request's fields select it.
func respond(w http.ResponseWriter, r *http.Request, o *object) {
	_ = json.NewEncoder(w).Encode(selected(r, *o)) // the client may be gone
}

func selected(r *http.Request, o object) object {
	if fields := r.URL.Query().Get("fields"); fields != "" && !strings.Contains(fields, "metadata") {
		o.Metadata = nil
	}
	return o
}
