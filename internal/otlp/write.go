package otlp

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// Batch is one append: rows of one stream, all or none.
type Batch struct {
	Stream string
	// Identity is made of the whole request: the same batch again, on whatever process, is to
	// be answered as the first was, and not appended twice. Empty: append it in any case.
	Identity string
	// Request is the same for all batches of a request, which then share an entry of each shard's producer window.
	Request string
	Rows    []segment.Row
	// Token is the one that the sender presented, or empty.
	Token string
}

// callBytes ends a call of Deps.Append, because forwarding copies all of its rows.
const callBytes = 16 << 20

// parallelCalls limits the calls of one request that are in flight.
const parallelCalls = 4

// streamWrite is the progress of one group.
type streamWrite struct {
	*group
	rejected rejected
	err      error
}

// writing appends the rows of one request, a window at a time.
type writing struct {
	*Receiver
	token string
	// digest covers every record of the request, so that requests which share only one stream's
	// records are not mistaken for retries of each other.
	digest  hash.Hash
	windows int   // written
	bytes   int64 // of the announced rows

	refused           rejected
	groups, forbidden int // all, and those outside the limits of the sender's token
}

func (r *Receiver) newWriting(token string) *writing {
	return &writing{Receiver: r, token: token, digest: sha256.New()}
}

// announce must be called with every window before the first is written.
func (w *writing) announce(groups []*group) {
	for _, g := range groups {
		for i, p := range g.parts {
			for j := range p.rows {
				w.bytes += int64(len(p.rows[j].Payload))
			}
			if !w.KeepRepeats {
				w.digest.Write([]byte(identity(g.stream, i, p)))
			}
		}
	}
}

// write appends every group of a window. It waits for all of them, so that one stream's failure
// leaves no other half known; the error is of those that may be tried again.
func (w *writing) write(ctx context.Context, groups []*group) error {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	scope := w.digest.Sum(nil)
	if w.windows > 0 { // equal windows of one request are no retries
		scope = fmt.Appendf(scope, "~%d~", w.windows)
	}
	w.windows++
	w.groups += len(groups)
	var errs []error
	for _, done := range w.writeParts(ctx, w.token, string(scope), groups) {
		no, err := done.rejected, done.err
		if errors.Is(err, access.ErrLimited) {
			no.add(done.records(), "stream %q: %v", done.stream, err)
			w.forbidden, err = w.forbidden+1, nil
		}
		if no.records > 0 {
			w.refused.add(no.records, "%s", no.why)
		}
		if err != nil && len(errs) < maxErrors {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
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
func (r *Receiver) writeParts(ctx context.Context, token, request string, groups []*group) []streamWrite {
	writes := make([]streamWrite, len(groups))
	for i, g := range groups {
		writes[i].group = g
	}
	var running errgroup.Group
	running.SetLimit(parallelCalls)
	for _, lane := range lanesOf(writes) {
		running.Go(func() error {
			for part := 0; part < len(lane[0].parts) && lane[0].err == nil; part++ {
				r.writePart(ctx, token, request, lane, part)
			}
			return nil
		})
	}
	_ = running.Wait() // errors are in the writes
	return writes
}

// lanesOf groups the streams that share a call. A stream with several parts has its own lane, so
// that its later parts do not wait for other streams.
func lanesOf(writes []streamWrite) (lanes [][]*streamWrite) {
	var shared []*streamWrite
	size := 0
	for i := range writes {
		w := &writes[i]
		if len(w.parts) != 1 {
			lanes = append(lanes, []*streamWrite{w})
			continue
		}
		shared = append(shared, w)
		for _, row := range w.parts[0].rows {
			size += len(row.Payload)
		}
		if len(shared) == broker.MaxAppends || size >= callBytes {
			lanes, shared, size = append(lanes, shared), nil, 0
		}
	}
	if len(shared) > 0 {
		lanes = append(lanes, shared)
	}
	return lanes
}

// writePart appends one part of each stream of a lane.
func (r *Receiver) writePart(ctx context.Context, token, request string, lane []*streamWrite, index int) {
	batches, shared := make([]Batch, len(lane)), ""
	if !r.KeepRepeats {
		shared = identity(request, index, &part{})
	}
	for i, w := range lane {
		p := w.parts[index]
		batches[i] = Batch{Stream: w.stream, Rows: p.rows, Token: token, Request: shared}
		if !p.timeless && !r.KeepRepeats {
			batches[i].Identity = identity(request+w.stream, index, p)
		}
	}
	for i, err := range r.Append(ctx, batches) {
		if never(err) {
			lane[i].rejected.add(len(batches[i].Rows), "%v", err)
			continue
		}
		lane[i].err = err
	}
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
