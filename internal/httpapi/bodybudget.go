package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
)

// Every route gets its body through a budgetedBody, which limits its size and charges it to Bodies
// until the handler returns. A route that declares nothing takes a small JSON document.

const (
	// smallBodyBytes is the limit of a route that declares none.
	smallBodyBytes = 4 << 10
	// freeBytes are not charged, so that appends which fill the budget do not keep consumers from
	// acknowledging. Like a request's headers, they are bounded by the number of requests.
	freeBytes = 16 << 10

	// What decoding a JSON document takes. A byte is in a growing buffer, or in the body and in two copies
	// of its text. An element has a place in a growing slice or map, and an object becomes a struct.
	byteCost, elementCost, objectCost = 3, 64, 256
)

// bodyRule is how much a route reads, and what it builds from that.
type bodyRule struct {
	limit int64 // in bytes
	// cost returns the memory for a piece of the body. It is nil if the handler charges the body itself,
	// as appends do once it is decompressed.
	cost func(piece []byte) int64
	// appends means that the memory is held until rows are acknowledged.
	appends bool
}

var appendedRows = bodyRule{limit: math.MaxInt64, appends: true}

func documentOf(limit int64) bodyRule { return bodyRule{limit: limit, cost: documentCost} }

// documentCost also counts the punctuation within strings, which errs on the safe side.
func documentCost(piece []byte) int64 {
	return int64(byteCost*len(piece) + elementCost*bytes.Count(piece, []byte{','}) + objectCost*bytes.Count(piece, []byte{'{'}))
}

// withBody declares that a route takes a JSON document of up to limit bytes. If its handler builds more
// than the decoded document, it calls chargeBuilt.
func withBody(limit int64, r route) route {
	r.body = documentOf(limit)
	return r
}

func (r *route) bodyRule() bodyRule {
	if r.body.limit == 0 {
		return documentOf(smallBodyBytes)
	}
	return r.body
}

// errOverMemoryLimit means that a request would not fit into this process even by itself.
var errOverMemoryLimit = errors.New("the request is too large for this server's memory")

// bodyError blames the sender for a failed read, unless the budget refused it.
func bodyError(err error) error {
	if chainread.IsAny(err, broker.ErrBusy, errOverMemoryLimit) {
		return err
	}
	return fmt.Errorf("%w: read the body: %w", broker.ErrInvalid, err)
}

// budgetedBody is the Body of a request while its route runs.
type budgetedBody struct {
	io.ReadCloser
	rule      bodyRule
	room      room
	announced int64 // the Content-Length, or -1
	read      int64
	need      int64 // the memory for what was read and built
}

// withinBudget gives a route's requests a budgetedBody.
func (s *server) withinBudget(r route, next http.Handler) http.Handler {
	rule := r.bodyRule()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		hasBody := req.Body != nil && req.Body != http.NoBody
		if !hasBody && req.Method == http.MethodGet {
			next.ServeHTTP(w, req)
			return
		}
		ack := localtier.AckLocal
		if rule.appends {
			ack = s.ackOf(req)
		}
		original := req.Body
		body := &budgetedBody{
			ReadCloser: cmp.Or[io.ReadCloser](original, http.NoBody), rule: rule, room: *s.Bodies.newRoom(accountOf(w), ack),
			announced: req.ContentLength,
		}
		req.Body = body
		defer func() {
			req.Body = original // net/http decides by its type whether to reuse the connection
			body.room.release()
		}()
		next.ServeHTTP(w, req)
	})
}

// budgetOf returns the body of a request to a route whose method is not GET.
func budgetOf(r *http.Request) *budgetedBody { return r.Body.(*budgetedBody) }

// chargeBuilt charges n more bytes until the handler returns. Call it before allocating them.
func chargeBuilt(r *http.Request, n int64) error { return budgetOf(r).charge(n) }

// Read charges bytes as they arrive, so that a client that announces many and sends none holds none.
func (b *budgetedBody) Read(p []byte) (int, error) {
	if b.announced > b.rule.limit {
		return 0, &http.MaxBytesError{Limit: b.rule.limit}
	}
	if b.rule.cost == nil {
		return b.ReadCloser.Read(p)
	}
	if !b.rule.appends {
		// A body that can never fit must not be told to retry because others fill the budget.
		if err := b.room.checkNeed(byteCost * b.announced); err != nil {
			return 0, err
		}
	}
	n, readErr := b.ReadCloser.Read(p)
	b.read += int64(n)
	if b.read > b.rule.limit {
		return 0, &http.MaxBytesError{Limit: b.rule.limit}
	}
	if err := b.charge(b.rule.cost(p[:n])); err != nil {
		return 0, err
	}
	return n, readErr
}

func (b *budgetedBody) charge(n int64) error {
	b.need += n
	if b.need <= freeBytes {
		return nil
	}
	if err := b.room.checkNeed(b.need); err != nil {
		return err
	}
	return b.room.grow(b.need)
}

// checkNeed fails if one request may not have so much memory, even by itself.
func (r *room) checkNeed(need int64) error {
	if r.most == 0 || need <= r.most {
		return nil
	}
	return fmt.Errorf("%w: it needs %s or more, and --memory-limit leaves %s for one request; split it into smaller requests, or raise that limit",
		errOverMemoryLimit, printable.Bytes(need), printable.Bytes(r.most))
}
