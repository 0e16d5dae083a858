package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/server/memlimit"
)

// linkPipe is a connection in memory that can be half closed.
type linkPipe struct {
	net.Conn
	out net.Conn
}

func linkPipes() (a, b linkPipe) {
	a.Conn, b.out = net.Pipe()
	b.Conn, a.out = net.Pipe()
	return a, b
}

func (p linkPipe) Write(b []byte) (int, error)        { return p.out.Write(b) }
func (p linkPipe) SetWriteDeadline(t time.Time) error { return p.out.SetWriteDeadline(t) }
func (p linkPipe) CloseWrite() error                  { return p.out.Close() }
func (p linkPipe) Close() error                       { return errors.Join(p.Conn.Close(), p.out.Close()) }

func linksIn(zone string, poolBytes int64) *Links {
	return NewLinks(LinkOptions{Zone: zone, Memory: memlimit.NewPool(poolBytes)})
}

// linkedClient is a client with both sides of its hop.
type linkedClient struct {
	client      linkPipe
	owner       *Link
	stop, abort context.CancelFunc
	carried     chan error
}

func linkClient(t *testing.T, entry, owner *Links) *linkedClient {
	client, accepted := linkPipes()
	dialed, hop := linkPipes()
	peer := func(ls *Links) Peer { return Peer{ls.opts.Zone, ls.opts.Zone, ls.AcceptsPointers()} }
	ctx, abort := context.WithCancel(t.Context())
	stopping, stop := context.WithCancel(ctx)
	c := &linkedClient{client, owner.Accept(hop, peer(entry)), stop, abort, make(chan error, 1)}
	go func() { c.carried <- entry.Carry(ctx, stopping, accepted, dialed, peer(owner)) }()
	return c
}

func linkFrame(seed, size int) []byte {
	frame := make([]byte, sizeBytes+size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(frame)
	binary.BigEndian.PutUint32(frame, uint32(size))
	return frame
}

func linksHoldNoMemory(t *testing.T, all ...*Links) {
	t.Helper()
	for _, ls := range all {
		pool := ls.opts.Memory
		if used := ls.Stats().MemoryBytes; used != 0 || !pool.TryAcquire(nil, pool.Size) {
			t.Fatalf("the pool is not free, and the links count %d bytes", used)
		}
		pool.Release(nil, pool.Size)
	}
}
