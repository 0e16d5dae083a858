package otlp

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"net/http"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/segment"
)

// Batch is one append: rows of one stream, all or none.
type Batch struct {
	Stream string
	// Identity is made of the whole request: the same batch again, on whatever process, is to
	// be answered as the first was, and not appended twice. Empty: append it in any case.
	Identity string
	Rows     []segment.Row
	// Token is the one that the sender presented, or empty.
	Token string
}

// callBytes ends a call of Deps.Append, because forwarding copies all of its rows.
const callBytes = 16 << 20

// streamWrite is the progress of one group.
type streamWrite struct {
	*group
	next     int // index in parts
	rejected rejected
	err      error
}

// write appends every group. It waits for all of them, so that one stream's failure leaves
// no other half known; the error is of those that may be tried again.
func (r *Receiver) write(ctx context.Context, token string, groups []*group) (rejected, error) {
	var refused rejected
	var errs []error
	forbidden := 0 // streams outside the limits of the sender's token
	for _, w := range r.writeParts(ctx, token, groups) {
		no, err := w.rejected, w.err
		if errors.Is(err, access.ErrLimited) {
			no.add(w.records(), "stream %q: %v", w.stream, err)
			forbidden, err = forbidden+1, nil
		}
		if no.records > 0 {
			refused.add(no.records, "%s", no.why)
		}
		if err != nil && len(errs) < maxErrors {
			errs = append(errs, err)
		}
	}
	if forbidden > 0 && forbidden == len(groups) {
		return rejected{}, &refusal{http.StatusForbidden, refused.why}
	}
	return refused, errors.Join(errs...)
}

func (g *group) records() (n int) {
	for _, p := range g.parts {
		n += len(p.rows)
	}
	return n
}

// maxErrors bounds what one answer is made of.
const maxErrors = 8

// writeParts appends each stream's parts in their order. A crash between two leaves the first
// ones written; the sender was told nothing, sends all of it again, and the identities of
// those find them.
func (r *Receiver) writeParts(ctx context.Context, token string, groups []*group) []streamWrite {
	request := ""
	if !r.KeepRepeats {
		request = requestDigest(groups)
	}
	writes := make([]streamWrite, len(groups))
	var queue []*streamWrite
	for i, g := range groups {
		writes[i].group = g
		if len(g.parts) > 0 {
			queue = append(queue, &writes[i])
		}
	}
	for len(queue) > 0 {
		batches := r.nextBatches(token, request, queue)
		for i, err := range r.Append(ctx, batches) {
			w := queue[i]
			if never(err) {
				w.rejected.add(len(batches[i].Rows), "%v", err)
				err = nil
			}
			w.next, w.err = w.next+1, err
			if err == nil && w.next < len(w.parts) {
				queue = append(queue, w)
			}
		}
		queue = queue[len(batches):]
	}
	return writes
}

// nextBatches returns the next part of as many of the first streams as one call takes.
func (r *Receiver) nextBatches(token, request string, queue []*streamWrite) []Batch {
	queue = queue[:min(len(queue), broker.MaxAppends)]
	batches, size := make([]Batch, 0, len(queue)), 0
	for _, w := range queue {
		p := w.parts[w.next]
		b := Batch{Stream: w.stream, Rows: p.rows, Token: token}
		if !p.timeless && !r.KeepRepeats {
			b.Identity = identity(request+w.stream, w.next, p)
		}
		batches = append(batches, b)
		for i := range p.rows {
			size += len(p.rows[i].Payload)
		}
		if size >= callBytes {
			break
		}
	}
	return batches
}

// requestDigest covers every record of a request, so that requests which share only one
// stream's records are not mistaken for retries of each other.
func requestDigest(groups []*group) string {
	sum := sha256.New()
	for _, g := range groups {
		for i, p := range g.parts {
			sum.Write([]byte(identity(g.stream, i, p)))
		}
	}
	return string(sum.Sum(nil))
}

// identityPrefix starts every Batch.Identity.
const identityPrefix = "otlp:"

// identityBytes of a hash are beyond any accident, and short: a shard's every segment
// begins with thousands of them.
const identityBytes = 18

// identity names a part by its content. The clock's time of a record that has none is not
// in it, for it is in no payload.
func identity(scope string, index int, p *part) string {
	sum := sha256.New()
	var n [8]byte
	number := func(v int) {
		binary.LittleEndian.PutUint64(n[:], uint64(v))
		sum.Write(n[:])
	}
	number(len(scope))
	sum.Write([]byte(scope))
	number(index)
	for i := range p.rows {
		number(len(p.rows[i].Payload))
		sum.Write(p.rows[i].Payload)
	}
	return identityPrefix + base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:identityBytes])
}
