package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/server/memlimit"
)

// carryToStuckOwner sends size bytes to an owner that reads nothing after the chain, and whose socket
// may drop all packets. The context ends when the entry has closed the connection.
func carryToStuckOwner(t *testing.T, size int, drop bool) context.Context {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(err)
	hop, err := net.Dial("tcp", l.Addr().String())
	check(err)
	owner, err := l.AcceptTCP()
	check(errors.Join(err, l.Close()))
	t.Cleanup(func() { _ = owner.Close() })

	router := NewRouter(RouterOptions{Links: NewLinks(LinkOptions{Memory: memlimit.NewPool(16 << 20)})})
	path := &Path{router: router, owner: hop, valid: t.Context(), watch: &ownerWatch{failed: t.Context()}}
	client, socket := net.Pipe()
	open, closed := context.WithCancel(t.Context())
	go func() { _ = path.Carry(t.Context(), t.Context(), socket, nil); closed() }()
	_, err = readChain(owner)
	check(err)
	if drop {
		raw, err := owner.SyscallConn()
		check(err)
		check(raw.Control(func(fd uintptr) {
			check(unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}))
		}))
	}
	go func() { _, _ = client.Write(make([]byte, size)); _, _ = io.Copy(io.Discard, client) }()
	return open
}

func TestSilentHopCloses(t *testing.T) {
	t.Parallel()
	backpressure := carryToStuckOwner(t, 16<<20, false)
	time.Sleep(silenceEvery)
	for name, open := range map[string]context.Context{"idle": carryToStuckOwner(t, 0, true), "busy": carryToStuckOwner(t, 4, true)} {
		select {
		case <-open.Done():
		case <-time.After(2 * time.Minute): // less than the system's defaults take
			t.Errorf("the %s hop stays open", name)
		}
	}
	if backpressure.Err() != nil {
		t.Error("backpressure closed a hop")
	}
}
