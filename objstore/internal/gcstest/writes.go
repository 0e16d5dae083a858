package gcstest

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"
)

type part struct {
	id      string
	content []byte
}

func readParts(r *http.Request) ([]part, error) {
	_, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil {
		return nil, err
	}
	reader := multipart.NewReader(r.Body, params["boundary"])
	var parts []part
	for {
		p, err := reader.NextPart()
		if errors.Is(err, io.EOF) {
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(p)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part{p.Header.Get("Content-Id"), content})
	}
}

// insert is stricter than Google, in that it requires a checksum.
func (s *Server) insert(w http.ResponseWriter, r *http.Request) {
	var o object
	parts, err := readParts(r)
	if err != nil || len(parts) != 2 || json.Unmarshal(parts[0].content, &o) != nil {
		Refuse(w, http.StatusBadRequest, "invalid", "Malformed multipart body.")
		return
	}
	o.Name, o.content = r.URL.Query().Get("name"), parts[1].content
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(o.content, crc32.MakeTable(crc32.Castagnoli)))
	if calculated := base64.StdEncoding.EncodeToString(sum); calculated != o.CRC32C {
		Refuse(w, http.StatusBadRequest, "invalid", fmt.Sprintf("Provided CRC32C %q doesn't match calculated CRC32C %q.", o.CRC32C, calculated))
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store(w, r, &o)
}

func (s *Server) compose(w http.ResponseWriter, r *http.Request) {
	var request struct {
		SourceObjects       []struct{ Name string }
		Destination         object
		DeleteSourceObjects bool
	}
	err := json.NewDecoder(r.Body).Decode(&request)
	if n := len(request.SourceObjects); err != nil || n < 1 || n > 32 {
		Refuse(w, http.StatusBadRequest, "invalid", "A compose request needs 1 to 32 sources.")
		return
	}
	o := &request.Destination
	o.Name = r.PathValue("name")
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, source := range request.SourceObjects {
		if s.objects[source.Name] == nil {
			Refuse(w, http.StatusNotFound, "notFound", "Not Found")
			return
		}
		o.content = append(o.content, s.objects[source.Name].content...)
	}
	s.store(w, r, o)
	if request.DeleteSourceObjects && s.objects[o.Name] == o {
		for _, source := range request.SourceObjects {
			delete(s.objects, source.Name)
		}
	}
}

func (s *Server) move(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	source := s.objects[r.PathValue("name")]
	if source == nil {
		refuseMissing(w, r.PathValue("name"))
		return
	}
	if !matches(source, r.URL.Query().Get("ifSourceGenerationMatch")) {
		Refuse(w, http.StatusPreconditionFailed, "conditionNotMet", "Precondition Failed")
		return
	}
	moved := *source
	moved.Name = r.PathValue("to")
	s.store(w, r, &moved)
	if s.objects[moved.Name] == &moved {
		delete(s.objects, source.Name)
	}
}

// store needs s.mu.
func (s *Server) store(w http.ResponseWriter, r *http.Request, o *object) {
	old := s.objects[o.Name]
	if !matches(old, r.URL.Query().Get("ifGenerationMatch")) {
		Refuse(w, http.StatusPreconditionFailed, "conditionNotMet", "Precondition Failed")
		return
	}
	if s.throttle(w, old) {
		return
	}
	s.generation++
	o.Generation, o.Size, o.TimeCreated = s.generation, len(o.content), time.Now()
	s.objects[o.Name] = o
	respond(w, r, o)
}

// throttle refuses a change to an object that was just written, and reports whether it did.
func (s *Server) throttle(w http.ResponseWriter, old *object) bool {
	if old == nil || time.Since(old.TimeCreated) >= s.RewriteInterval {
		return false
	}
	Refuse(w, http.StatusTooManyRequests, "rateLimitExceeded", "The object exceeded the rate limit for object mutation operations.")
	return true
}

func (s *Server) delete(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := r.PathValue("name")
	if s.objects[name] == nil {
		refuseMissing(w, name)
		return
	}
	if s.throttle(w, s.objects[name]) {
		return
	}
	delete(s.objects, name)
	w.WriteHeader(http.StatusNoContent)
}

// batch runs and reports its calls in reverse, so that a client must match them by ID.
func (s *Server) batch(w http.ResponseWriter, r *http.Request) {
	parts, err := readParts(r)
	if err != nil || len(parts) > 100 {
		Refuse(w, http.StatusBadRequest, "invalid", "A batch takes up to 100 calls.")
		return
	}
	w.Header().Set("Content-Type", "multipart/mixed; boundary=batch_1")
	for _, p := range slices.Backward(parts) {
		response := httptest.NewRecorder()
		if call, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(p.content))); err != nil {
			Refuse(response, http.StatusBadRequest, "invalid", err.Error())
		} else {
			s.ServeHTTP(response, call)
		}
		fmt.Fprintf(w, "--batch_1\r\nContent-Type: application/http\r\nContent-ID: %s\r\n\r\nHTTP/1.1 %d %s\r\nContent-Length: %d\r\n\r\n%s\r\n",
			strings.Replace(p.id, "<", "<response-", 1), response.Code, http.StatusText(response.Code), response.Body.Len(), response.Body)
	}
	fmt.Fprint(w, "--batch_1--\r\n")
}
