package kafka

import (
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/testport"
)

func TestListenersShareTheConnectionLimit(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{MaxConnections: 1}})
	l := testport.Listen(t)
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { must(0, s.ServeExternal(t.Context(), l, patience)) })
	s.dial(t).createTopic("t")
	(&testServer{address: l.Addr().String()}).dial(t).wantClosed()
}
