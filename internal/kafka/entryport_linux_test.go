package kafka

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/relay"
)

// The owner would take the abandoned connection for the producer's newest, and end its next transaction.
func TestThawedEntryDropsAbandonedConnections(t *testing.T) {
	t.Parallel()
	entry, owner := newHop(t, nil, nil, nil)
	entry.start(t, testOptions{})
	owner.start(t, testOptions{})
	frozen := must(net.Listen("tcp", "127.0.0.1:0"))
	port := &testServer{address: frozen.Addr().String()}
	abandoned := port.dial(t)
	abandoned.send(&kmsg.EndTxnRequest{TransactionalID: "id", Commit: true})
	must(0, abandoned.Conn.(*net.TCPConn).CloseWrite())
	time.Sleep(1100 * time.Millisecond)

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		must(0, entry.ServeEntry(t.Context(), frozen, patience, relay.View{Host: "kafka", Port: 9100, Shards: 1}))
	})
	abandoned.wantClosed()
	port.dial(t).metadata(9, false)
	if requests := owner.Stats().Requests; requests["EndTxn"] != 0 || requests["Metadata"] != 1 {
		t.Errorf("the owner served %v", requests)
	}
}
