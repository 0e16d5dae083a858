package kafka

import (
	"net"
	"sync"
	"testing"
)

func TestListenersShareTheConnectionLimit(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{MaxConnections: 1}})
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { must(0, s.ServeExternal(t.Context(), l, patience)) })
	s.dial(t).createTopic("t")
	(&testServer{address: l.Addr().String()}).dial(t).wantClosed()
}
