package httpapi

import (
	"encoding/binary"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/google/uuid"
)

// requestHeader names a request: in the answer, in its problem and in the logs.
const requestHeader = "X-Request-Id"

// maxRequestID bounds what a client may call its request.
const maxRequestID = 128

// identified gives every answer its request's id: the client's if it is one, else a new
// one. What comes after takes it from the answer's header (requestID).
func identified(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := ""
		if given := r.Header[requestHeader]; len(given) == 1 && goodRequestID(given[0]) {
			id = given[0]
		} else {
			id = newRequestID()
		}
		w.Header()[requestHeader] = []string{id}
		next.ServeHTTP(w, r)
	})
}

// newRequestID returns a version 7 UUID. It is no secret, so it avoids the lock and the system
// call of uuid.NewV7.
func newRequestID() string {
	const version, variant = 7 << 12, 1 << 63
	var u uuid.UUID
	nanos := uint64(time.Now().UnixNano())
	binary.BigEndian.PutUint64(u[:], nanos/1e6<<16|version|nanos%1e6>>8)
	binary.BigEndian.PutUint64(u[8:], variant|rand.Uint64()>>2)
	return u.String()
}

// goodRequestID lets in what can stand in a header, a log and a document as it is.
func goodRequestID(id string) bool {
	if id == "" || len(id) > maxRequestID {
		return false
	}
	for i := range len(id) {
		switch c := id[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return true
}

// requestID is the id of the request that w answers.
func requestID(w http.ResponseWriter) string { return headerValue(w.Header(), requestHeader) }
