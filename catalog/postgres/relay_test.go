package postgres

import (
	"bytes"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/testport"
)

// relay is a TCP proxy that does not pool.
type relay struct {
	dsn       string
	ownPID    atomic.Bool  // announce a process ID of its own, as managed proxies do
	accepted  atomic.Int64 // connections
	silentTo  atomic.Int64 // connections up to this one carry nothing more, and stay open
	silentOne atomic.Int64 // so does this one
	delay     atomic.Int64 // a duration, in each direction
	startup   atomic.Int64 // a duration, before a new connection's first response
}

func (r *relay) silence() { r.silentTo.Store(r.accepted.Load()) }

func newRelay(t *testing.T, dsn string) *relay {
	t.Helper()
	u := must(url.Parse(dsn))
	listener, upstream := testport.Listen(t), u.Host
	u.Host = listener.Addr().String()
	r := &relay{dsn: u.String()}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			defer func() { _ = client.Close() }()
			server, err := net.Dial("tcp", upstream)
			if err != nil {
				continue
			}
			defer func() { _ = server.Close() }()
			n := r.accepted.Add(1)
			running.Go(func() {
				time.Sleep(time.Duration(r.startup.Load()))
				r.carry(n, client, server)
			})
			running.Go(func() { r.carry(n, server, client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return r
}

func (r *relay) carry(number int64, to, from net.Conn) {
	const backendKeyData = "K\x00\x00\x00\x0c"
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if number <= r.silentTo.Load() || number == r.silentOne.Load() {
			return
		}
		time.Sleep(time.Duration(r.delay.Load()))
		if i := bytes.Index(buf[:n], []byte(backendKeyData)); i >= 0 && r.ownPID.Load() {
			buf[i+len(backendKeyData)] ^= 0x40
		}
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			_ = to.Close()
			return
		}
	}
}
