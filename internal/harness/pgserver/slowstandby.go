//go:build unix

package pgserver

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// Throttle makes a synchronous standby receive its WAL at a limited rate, until the test ends.
func (s *Server) Throttle(t testing.TB, bytesPerSecond int) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var links sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		links.Wait()
	})
	links.Go(func() {
		for {
			standby, err := listener.Accept()
			if err != nil {
				return
			}
			links.Go(func() { relaySlowly(t.Context(), standby, s.primary.Address(), bytesPerSecond) })
		}
	})
	conninfo := s.conninfo(listener.Addr().(*net.TCPAddr).Port)
	var old int
	if err := s.primary.query(t.Context(), &old, "SELECT pid FROM pg_stat_replication WHERE application_name = $1", s.name); err != nil {
		t.Fatal(err)
	}
	for _, statement := range []string{"ALTER SYSTEM SET primary_conninfo = '" + conninfo + "'", "SELECT pg_reload_conf()"} {
		if err := s.exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.primary.awaitStandby(t.Context(), s.name, fmt.Sprintf("sync_state = 'sync' AND pid <> %d", old)); err != nil {
		t.Fatal(err)
	}
}

func relaySlowly(ctx context.Context, standby net.Conn, address string, bytesPerSecond int) {
	primary, err := net.Dial("tcp", address)
	if err != nil {
		_ = standby.Close()
		return
	}
	hangUp := func() { _, _ = standby.Close(), primary.Close() }
	defer context.AfterFunc(ctx, hangUp)()
	var replies sync.WaitGroup
	defer replies.Wait()
	defer hangUp()
	replies.Go(func() {
		_, _ = io.Copy(primary, standby)
		hangUp()
	})
	buffer := make([]byte, 32<<10)
	for {
		n, err := primary.Read(buffer)
		if err != nil {
			return
		}
		time.Sleep(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
		if _, err := standby.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// Replication returns the bytes of WAL that a primary has ever written, and the most that a standby has yet to store.
func (s *Server) Replication(ctx context.Context) (written, lag int64, err error) {
	var both []int64
	err = s.query(ctx, &both, `SELECT ARRAY[pg_current_wal_lsn() - '0/0', coalesce(max(pg_current_wal_lsn() - flush_lsn), 0)]::int8[] FROM pg_stat_replication`)
	if err != nil {
		return 0, 0, err
	}
	return both[0], both[1], nil
}
