//go:build unix

package cluster

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/strandline/strandline/client"
)

// read starts clients that read with the command and over HTTP.
func (r *run) read() {
	names, urls := r.ledger.names(), r.urls(r.writers...)
	for _, m := range r.readers {
		urls = append(urls, m.url())
	}
	r.every(r.pace*3/2, func(rng *rand.Rand) { r.readCold(rng, names[rng.IntN(len(names))]) })
	r.every(r.pace*3, func(rng *rand.Rand) { r.readServer(rng, urls[rng.IntN(len(urls))], names[rng.IntN(len(names))]) })
}

// readCold reads a stream or its shard from the bucket. The read must be complete or fail (I7).
func (r *run) readCold(rng *rand.Rand, stream string) {
	args, demands := []string{"cat", stream, "--ndjson"}, map[string]demand{stream: r.ledger.demands(stream, 0)}
	if shard := r.ledger.streams[stream].shard; !r.sharedOnly && rng.IntN(4) == 0 {
		args, demands = []string{"scan", fmt.Sprint(shard), "--ndjson"}, r.ledger.pullDemands(shard)
	}
	var from pos
	if e, ok := r.ledger.anEntry(stream, 0.5+rng.Float64()/2); ok && rng.IntN(3) > 0 {
		from, args = e.seq, append(args, "--from", e.seq.String())
	}
	who, catalogLost := strings.Join(args, " "), r.catalogLost()
	p := r.runWithFreeze(rng, args)
	rows, err := decode(p.out.String())
	seen := r.sightings(who, rows)
	for name, d := range demands {
		if got := seen[name]; len(got) > 0 && got[0].seq < d.gone {
			r.complain("leak: %s returned the deleted row %v of %s", who, got[0].seq, name)
		}
	}
	switch code := p.Code(); {
	case code == exitOK && err == nil:
		r.add("reads complete", 1)
		for name, d := range demands {
			d.from = from
			d.met(who, seen[name], 0)
		}
	case code == exitUnavailable, code == exitFailed && explained(p.Said()), code != exitOK && catalogLost():
		r.add("reads refused", 1)
	default:
		r.complain("I7: %s, output error %v: %v", who, err, p.failure())
	}
}

// runWithFreeze sometimes suspends a read midway for longer than the read grace, so that the
// objects it planned to read are gone.
func (r *run) runWithFreeze(rng *rand.Rand, args []string) *Process {
	r.site.logins.RLock()
	defer r.site.logins.RUnlock()
	out, in := io.Pipe()
	defer func() { _ = out.Close() }() // closing a pipe cannot fail
	cmd := r.site.Command(r.ctx, "", args...)
	cmd.Stdout = in
	p, err := launch(args[0], r.site.newLog(args[0]), cmd)
	r.must(err)
	go func() { <-p.Gone; _ = in.Close() }()
	if _, err := io.CopyN(io.Discard, out, rng.Int64N(256<<10)); err == nil && rng.IntN(6) == 0 {
		r.freeze(p, between(rng, readGrace, 3*readGrace))
	}
	_, err = io.Copy(io.Discard, out)
	r.must(errors.Join(err, r.ctx.Err()))
	return p
}

// sightings checks the order and content of a read's rows, and groups them by stream.
func (r *run) sightings(who string, rows []row) map[string][]sighting {
	seen := map[string][]sighting{}
	for i, row := range rows {
		if i > 0 && row.seq <= rows[i-1].seq {
			r.complain("disorder: %s read %v after %v", who, row.seq, rows[i-1].seq)
			break
		}
		if strings.HasPrefix(row.stream, "~") || strings.HasPrefix(row.stream, "otlp") {
			continue
		}
		if n, ok := r.ledger.saw(who, row.stream, row.seq, row.payload); ok {
			seen[row.stream] = append(seen[row.stream], sighting{row.seq, n})
		}
	}
	r.add("rows compared under load", len(rows))
	return seen
}

func (r *run) readHTTP(server, stream, query string) ([]row, error) {
	text, err := r.fetch(4*callTimeout, http.MethodGet, server+streamPath(stream)+query, nil)
	rows, last := decode(string(text))
	if _, reported := errors.AsType[*client.Problem](last); err != nil && !reported { // a response breaks off after its error line
		return nil, err
	}
	return rows, last
}

// readServer reads the end of a stream over HTTP. On a writer, local and published rows meet there.
func (r *run) readServer(rng *rand.Rand, server, stream string) {
	e, ok := r.ledger.anEntry(stream, 0.5+rng.Float64()/2)
	if !ok {
		return
	}
	shard := r.ledger.streams[stream].shard
	era, d, catalogLost := r.ledger.era(shard), r.ledger.demands(stream, e.seq), r.catalogLost()
	query := "?from=" + e.seq.String()
	if r.sharedOnly { // a row still in flight may get another position after a takeover
		query += "&to=" + r.ledger.tip(stream).String()
	}
	rows, err := r.readHTTP(server, stream, query)
	if errors.Is(err, client.ErrUnpublished) && !r.sharedOnly { // fetch forbids a static writer to ask the owner
		rows, err = r.readHTTP(server, stream, query+"&published=true")
	}
	seen := r.sightings("an HTTP read", rows)
	switch {
	case err == nil:
		r.add("reads complete", 1)
		if era >= 0 && era == r.ledger.era(shard) { // otherwise a former owner may have answered
			d.met("an HTTP read", seen[stream], 0)
		}
	case transient(err), errors.Is(err, client.ErrTrimmed), errors.Is(err, client.ErrDeleted), catalogLost():
		r.add("reads refused", 1)
	case errors.Is(err, client.ErrNoStream): // correct only if none of its rows had been published
		d.from = 0
		d.met("an HTTP read that found no stream", nil, 0)
	default:
		r.complain("I7: HTTP read of %s from %v: %v", stream, e.seq, err)
	}
}
