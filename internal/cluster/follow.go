//go:build unix

package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/child"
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

// follow starts a follower. Only the loss of the catalog may interrupt it.
func (r *run) follow(stream string, caller *client.Client, o client.ReadOptions) {
	ctx, stop := context.WithCancel(r.ctx)
	f := &follower{stream: stream, stop: stop}
	r.followers, o.Follow = append(r.followers, f), true
	r.following.Go(func() {
		for child.Pause(ctx, 100*time.Millisecond) {
			catalogLost, ended := r.catalogLost(), io.EOF
			for x, err := range caller.Rows(ctx, stream, o) {
				if err != nil {
					ended = err
					break
				}
				f.keep(rowOf(x))
				o.After, catalogLost = x.Position(), r.catalogLost()
			}
			if ctx.Err() == nil && !catalogLost() {
				r.must(fmt.Errorf("a follower of %s stopped: %w", stream, ended))
			}
		}
	})
}
