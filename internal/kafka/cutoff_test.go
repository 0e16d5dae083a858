package kafka

import (
	"context"
	"net"
	"testing"

	"github.com/strandline/strandline/internal/server/isolation"
)

func TestIsolatedWriterReleasesItsClients(t *testing.T) {
	serving, isolate := context.WithCancelCause(t.Context())
	defer isolate(nil)
	s := startServer(t, testOptions{serving: func() context.Context { return serving }})
	idle, producer := s.dial(t), s.dial(t)
	idle.createTopic("t")
	s.uploads.closed.Store(true)
	producer.send(produceOf("t", -1, valueBatch("held")))
	eventually(t, "the request", func() bool { return s.Stats().PendingBytes > 0 })

	isolate(isolation.ErrIsolated)
	idle.wantClosed()
	producer.wantClosed()
	if n := s.Stats().Closed[string(closedIsolated)]; n != 2 {
		t.Errorf("counted %d closed connections, want 2", n)
	}
	eventually(t, "the port to close", func() bool {
		conn, err := net.Dial("tcp", s.address)
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
}
