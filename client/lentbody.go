package client

import (
	"bytes"
	"io"
	"net/http"
	"sync"
)

// minLentBytes is the size from which reusing a body's memory saves more than it costs: net/http
// sends the headers separately unless it knows the reader's type.
const minLentBytes = 128 << 10

// loan is the memory of an uncompressed body. A transport may still read a request after its
// response has arrived, so reads fail once the loan has ended.
type loan struct {
	pool *sync.Pool

	mu     sync.Mutex
	memory *[]byte // nil after end
}

// end returns the memory for reuse. It does nothing on a nil loan.
func (l *loan) end() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pool.Put(l.memory)
	l.memory = nil
}

// guard makes req read the memory only while the loan lasts. It must precede end.
func (l *loan) guard(req *http.Request) {
	data := *l.memory
	open := func() io.ReadCloser { return io.NopCloser(&loanReader{l, bytes.NewReader(data)}) }
	req.Body = open()
	req.GetBody = func() (io.ReadCloser, error) { return open(), nil }
}

type loanReader struct {
	loan *loan
	rest *bytes.Reader
}

func (r *loanReader) Read(p []byte) (int, error) {
	r.loan.mu.Lock()
	defer r.loan.mu.Unlock()
	if r.loan.memory == nil && r.rest.Len() > 0 {
		return 0, http.ErrBodyReadAfterClose
	}
	return r.rest.Read(p)
}

// reuseBody takes back the memory of a body that was sent once, and has a result for each of its
// appends. So net/http has read all of it. Any other transport may still have a use for it.
func (c *Client) reuseBody(q *call) {
	if _, standard := c.http.Transport.(*http.Transport); standard && q.memory != nil {
		c.body.room.Put(q.memory)
		q.memory = nil
	}
}
