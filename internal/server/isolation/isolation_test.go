package isolation

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAWriterThatAloneLacksTheCatalogIsIsolated(t *testing.T) {
	// Each character is a second: + has a heartbeat, and . has none.
	for _, c := range []struct {
		name, own, peer string
		local, isolated bool
	}{
		{name: "alone", own: "+..........", peer: "+++++++++++", isolated: true},
		{name: "with local rows", own: "+..........", peer: "+++++++++++", local: true},
		{name: "short gaps", own: "+......+......", peer: "++++++++++++++"},
		{name: "a common outage", own: "+...................", peer: "++.................."},
		{name: "the peer reconnects first", own: "+...................", peer: "+++............+++++"},
		{name: "only the peer reconnects", own: "+...................", peer: "+...........++++++++", isolated: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := slog.New(slog.DiscardHandler)
				peer := NewMonitor(nil, log)
				var probes atomic.Int64
				m := NewMonitor(func(ctx context.Context, address string) bool {
					if probes.Add(1); address == "silent" {
						<-ctx.Done()
						return false
					}
					return peer.HasCatalog()
				}, log)
				go func() { _ = m.Run(t.Context()) }()
				time.Sleep(checkEvery / 2)
				contact := Contact{Peers: []string{"silent", "peer"}, NeedsCatalog: func() bool { return !c.local }}
				serving := m.Serving()
				for i := range len(c.own) {
					if c.own[i] == '+' {
						m.NoteContact(contact)
					}
					if c.peer[i] == '+' {
						peer.NoteContact(Contact{})
					}
					time.Sleep(time.Second)
				}
				if err := context.Cause(serving); errors.Is(err, ErrIsolated) != c.isolated {
					t.Errorf("got %v, want isolated = %v", err, c.isolated)
				}
				probes.Store(0)
				for range 2 * confirmations {
					m.NoteContact(contact)
					time.Sleep(time.Second)
				}
				if m.Serving().Err() != nil || probes.Load() != 0 {
					t.Errorf("with heartbeats: %v, and %d probes", m.Serving().Err(), probes.Load())
				}
			})
		})
	}
}

func TestPortAndConnectionsCloseDuringAnIsolation(t *testing.T) {
	m := NewMonitor(nil, slog.New(slog.DiscardHandler))
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := CloseConnections(ClosePort(socket, m.Serving, m.log), m.Serving)
	ended := make(chan error)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				ended <- err
				return
			}
			_, _ = conn.Write([]byte{1})
		}
	}()
	awaitPort := func(open bool) net.Conn {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			conn, err := net.Dial("tcp", l.Addr().String())
			if err == nil {
				t.Cleanup(func() { _ = conn.Close() })
				_ = conn.SetDeadline(deadline)
			}
			if (err == nil) == open {
				return conn
			}
		}
		t.Fatalf("timed out waiting for open = %v", open)
		return nil
	}
	for range 2 {
		m.NoteContact(Contact{})
		conn := awaitPort(true)
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		m.isolate(ErrIsolated)
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatalf("the connection was not closed: %v", err)
		}
		awaitPort(false)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept returned %v", err)
	}
}
