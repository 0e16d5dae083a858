package kafka

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/testport"
)

func TestOnlyClientsThatRetryAreRehomed(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	l := testport.Listen(t)
	var due atomic.Bool
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		_ = s.accept(t.Context(), l, patience, func(c *conn) {
			c.rehoming.due = due.Load
			c.serveDirect()
		})
	})
	port := &testServer{address: l.Addr().String()}
	port.dial(t).createTopic("t")
	fetch := fetchOf("t", 0, 0)
	plain := produceOf("t", -1, valueBatch("v"))
	unacknowledged := produceOf("t", 0, valueBatch("v"))
	idempotent := produceOf("t", -1, batchOf(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, 0 }, kmsg.Record{}))
	for name, c := range map[string]struct {
		first, next kmsg.Request
		closes      bool
	}{
		"consumer":              {fetch, fetch, true},
		"idempotent producer":   {idempotent, idempotent, true},
		"end of a transaction":  {idempotent, new(kmsg.EndTxnRequest), false},
		"first batch":           {fetch, plain, false},
		"plain producer":        {plain, plain, false},
		"consumer and producer": {plain, fetch, false},
		"acks=0":                {unacknowledged, unacknowledged, false},
		"group member":          {new(kmsg.HeartbeatRequest), fetch, false},
		"admin client":          {new(kmsg.ListGroupsRequest), fetch, false},
	} {
		t.Run(name, func(t *testing.T) {
			client := port.dial(t)
			wantServed := func(req kmsg.Request) {
				client.send(req)
				if req != unacknowledged {
					receive[kmsg.Response](client, req)
				}
				client.metadata(9, false)
			}
			due.Store(false)
			wantServed(c.first)
			due.Store(true)
			if !c.closes {
				wantServed(c.next)
				return
			}
			client.send(c.next)
			client.wantClosed()
		})
	}
}
