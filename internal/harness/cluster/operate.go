//go:build unix

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// operate starts an operator who trims, deletes, and creates and removes consumers.
func (r *run) operate() {
	names := r.ledger.names()
	for _, f := range r.followers {
		names = slices.DeleteFunc(names, func(name string) bool { return name == f.stream })
	}
	var late []*consumer
	r.every(r.pace*8, func(rng *rand.Rand) {
		r.catalogMu.RLock()
		defer r.catalogMu.RUnlock()
		switch n, stream := rng.IntN(10), names[rng.IntN(len(names))]; {
		case n < 2:
			r.remove(stream)
		case n < 7 || len(r.consumers) == 0:
			r.trim(stream, rng.Float64())
		case n < 9 && len(late) < 3:
			c := r.newConsumer(r.ledger.streams[stream].shard, fmt.Sprint("late-", r.add("late consumers", 1)))
			late = append(late, c)
			r.command("consumers pull %d %s --limit 50", c.of.Shard, c.name)
		case len(late) > 0:
			r.ledger.leaving(consumerKey(late[0].of.Shard, late[0].name))
			if code := r.command("consumers rm %d %s", late[0].of.Shard, late[0].name); code == exitOK || code == exitFailed {
				late = late[1:] // a new owner may not know it
			}
		}
	})
}

// command runs a command that may fail only in ways that the faults explain.
func (r *run) command(format string, args ...any) int {
	p := r.cli(format, args...)
	if p.Code() != exitOK && p.Code() != exitUnavailable && !explained(p.Said()) {
		r.complain("%v", p.failure())
	}
	return p.Code()
}

// explained are refusals that name what happened meanwhile.
func explained(said string) bool {
	for _, text := range []string{
		"trimmed", "deleted", "no such stream", "diverged from this position", "tip", "not owner", "owned by", "is served by", "fenced",
		"no-such-consumer",
	} { // made since the last published slot, and gone with the disk
		if strings.Contains(said, text) {
			return true
		}
	}
	return false
}

func (r *run) trim(stream string, share float64) {
	e, ok := r.ledger.anEntry(stream, share)
	if !ok {
		return
	}
	r.ledger.asks(stream, e.seq)
	code := r.command("trim %s %v", stream, e.seq)
	if from := r.deleted(stream, code); code == exitOK && from < e.seq {
		r.complain("I6: the trim of %s to %v succeeded, but it begins at %v", stream, e.seq, from)
	}
}

// remove deletes a stream while its producer continues.
func (r *run) remove(stream string) {
	end := r.ledger.removing(stream)
	code := r.command("rm %s", stream)
	end(code == exitOK)
	from := r.deleted(stream, code)
	if last := posOf(r.stream(stream).Last); from > last+1 {
		r.complain("loss: rm of %s deleted rows below %v, beyond its last row %v", stream, from, last)
	}
}

// deleted records where a stream begins after a trim or delete.
func (r *run) deleted(stream string, code int) pos {
	from := posOf(r.stream(stream).LiveFrom)
	if code == exitOK {
		r.add("trims and deletes", 1)
		r.ledger.gave(stream, from)
	} else {
		r.ledger.attempted(stream, from)
	}
	return from
}
