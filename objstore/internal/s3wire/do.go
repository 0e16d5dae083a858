package s3wire

import (
	"net/http"
	"time"

	"github.com/strandline/strandline/objstore"
)

// Do sends a request of a driver that reads its own responses, which need not be S3's. It abandons
// a stalled request as RoundTrip does. An error means that there was no response, and has its kind.
func (t *Transport) Do(op objstore.Op, key string, req *http.Request) (*http.Response, error) {
	ex := &Exchange{Op: op, attempted: true}
	began := time.Now()
	resp, err := t.send(ex, req)
	if err != nil && time.Since(began) > responseHeaderTimeout/2 {
		t.http.CloseIdleConnections() // they may be silent too
	}
	return resp, Verdict(ex, key, err)
}
