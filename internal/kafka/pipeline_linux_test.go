package kafka

import (
	"io"
	"net"
	"testing"

	"github.com/strandline/strandline/internal/kafka/topics"
)

func TestOnlyArrivedRequestsShareAVerification(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	client := must(net.Dial("tcp", l.Addr().String()))
	p := &pipeline{Conn: must(l.Accept())}
	t.Cleanup(func() { _, _, _ = l.Close(), client.Close(), p.Close() })
	sent := 0
	for i, step := range []struct {
		send   int // requests of one byte
		id     string
		shares bool
	}{{3, "a", false}, {0, "a", true}, {2, "a", true}, {0, "a", false}, {0, "b", false}, {1, "b", false}} {
		sent += must(client.Write(make([]byte, step.send)))
		eventually(t, "the input", func() bool { return unreadBytes(p.Conn) == int64(sent-i) })
		must(io.ReadFull(p, make([]byte, 1)))
		before := p.session
		if p.forProduce(new(topics.Session), step.id); (p.session == before) != step.shares {
			t.Errorf("request %d: want %+v", i, step)
		}
	}
}
