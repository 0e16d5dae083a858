//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

// recording holds the rows that a client received, without audit records.
type recording struct {
	mu   sync.Mutex
	seen []row
}

func (r *recording) keep(rows ...row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range rows {
		if !strings.HasPrefix(x.stream, "~") {
			r.seen = append(r.seen, x)
		}
	}
}

func (r *recording) rows() []row {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seen
}

func (r *recording) saw(stream string, seq pos) bool {
	return slices.ContainsFunc(r.rows(), func(x row) bool { return x.stream == stream && x.seq == seq })
}

// follower reads a stream that is never trimmed.
type follower struct {
	recording
	stream string
	stop   context.CancelFunc
}

// follow starts a follower. Only the loss of the catalog or a refused key may interrupt it.
func (r *run) follow(stream string, caller *client.Client, o client.ReadOptions) {
	r.startFollower(stream, caller, o, false)
}

// followUnpublished starts a follower that receives local rows of a disk that will be lost. It
// must then be told from where to discard them.
func (r *run) followUnpublished(stream string, caller *client.Client) {
	r.startFollower(stream, caller, client.ReadOptions{}, true)
}

// discardFrom forgets the rows from a position on.
func (r *recording) discardFrom(first pos) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = slices.DeleteFunc(slices.Clone(r.seen), func(x row) bool { return x.seq >= first })
}

func (r *run) startFollower(stream string, caller *client.Client, o client.ReadOptions, mayFork bool) {
	ctx, stop := context.WithCancel(r.ctx)
	f := &follower{stream: stream, stop: stop}
	r.followers, o.Follow = append(r.followers, f), true
	r.following.Go(func() {
		epoch := segment.Epoch(1) // of the last row
		for child.Pause(ctx, 100*time.Millisecond) {
			catalogLost, ended := r.catalogLost(), io.EOF
			for x, err := range caller.Rows(ctx, stream, o) {
				if err != nil {
					ended = err
					break
				}
				f.keep(rowOf(x))
				o.After, o.From, catalogLost, epoch = x.Position(), "", r.catalogLost(), x.Epoch
			}
			if p, ok := errors.AsType[*client.Problem](ended); ok && mayFork && p.Forked != nil {
				fork := segment.Pos{Epoch: epoch, Seq: *p.Forked}
				f.discardFrom(posOf(fork))
				o.After, o.From = "", fork.String()
			} else if ok && p.Code == "store-denied" && r.keyRevoked.Load() {
				r.add("follows resumed after a refused key", 1) // package client leaves this retry to its caller
			} else if ctx.Err() == nil && !catalogLost() {
				r.must(fmt.Errorf("a follower of %s stopped: %w", stream, ended))
			}
		}
	})
}
