package kafka

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// drainSite has a user who may do anything with the topic "t".
type drainSite struct {
	*testServer
	root, user *testClient
}

func startDrainSite(t *testing.T, route string, secure bool) drainSite {
	var hop, server, client *tls.Config
	if secure {
		files, config := mutualTLS(t)
		hop, server, client = files.HTTP(), files.Kafka(), config
	}
	entry, owner := newHop(t, hop, client, nil)
	s, token := startLoginServer(t, Options{Relay: owner.router, TLS: server})
	owner.testServer = s
	port := s
	switch route {
	case "local":
		port = owner.shardPort(t)
	case "relayed":
		entry.start(t, testOptions{Options: Options{TLS: server}})
		port = entry.shardPort(t)
	}
	dial := func(to *testServer, password string) *testClient {
		c := to.dial(t)
		if secure {
			c.Conn = tls.Client(c.Conn, client)
		}
		c.wantLoginCode(codeNone, c.login(password))
		return c
	}
	root := dial(s, token)
	root.createTopic("t")
	root.storePassword("user", "old")
	root.succeed(creationOf(acl.Binding{
		Resource: acl.Resource{Type: acl.Topic, Name: "t"}, Pattern: acl.Literal, Principal: "User:user", Host: "*", Operation: acl.All, Permission: acl.Allow,
	}))
	return drainSite{s, root, dial(port, "old")}
}

func eachDrainRoute(t *testing.T, run func(*testing.T, drainSite)) {
	for _, route := range []string{"direct", "local", "relayed"} {
		for _, secure := range []bool{false, true} {
			t.Run(fmt.Sprint(route, " TLS ", secure), func(t *testing.T) {
				t.Parallel()
				run(t, startDrainSite(t, route, secure))
			})
		}
	}
}

func (s drainSite) wantProducedAtEnd(t *testing.T, want int64) {
	t.Helper()
	eventually(t, "the session to end", func() bool { return s.Stats().Connections == 1 })
	if got := s.Stats().Produced; got != want {
		t.Errorf("stored %d records, want %d", got, want)
	}
	if used := s.memory.arriving.used.Load(); used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}

func TestDrainRunsOnlyUnacknowledgedProduces(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	eachDrainRoute(t, func(t *testing.T, s drainSite) {
		s.user.send(fetchOf("t", 0, patience))
		s.user.send(produceOf("t", 0, valueBatch("after a waiting Fetch")))
		s.root.storePassword("user", "new")
		s.user.wantClosed()
		s.user.send(produceOf("t", 1, valueBatch("the client retries this")))
		s.user.send(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{"t"}, TimeoutMillis: 1000})
		s.user.send(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		s.user.send(produceOf("t", 0, valueBatch("in flight")))
		_ = s.user.Close()
		s.wantProducedAtEnd(t, 2)
	})
}

func TestDrainOutlastsBackpressureButAdmitsNothingLate(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the end of a drain")
	}
	t.Parallel()
	eachDrainRoute(t, func(t *testing.T, s drainSite) {
		const records = 40
		req := produceOf("t", 0, valueBatch(strings.Repeat("v", 50_000)))
		all := must(s.memory.produce.reserve(t.Context(), nil, s.memory.produce.size))
		var sending sync.WaitGroup
		sending.Go(func() { must(s.user.Write(bytes.Repeat(frameOf(req, 0), records))) })
		s.root.storePassword("user", "new")
		s.user.wantClosed()
		sending.Wait()
		time.Sleep(relay.DrainTime(false) + time.Second)
		_, _ = s.user.Write(frameOf(req, 0)) // an entry has closed by now
		all.release()
		s.wantProducedAtEnd(t, records)
	})
}

func TestDrainDeliversPendingAcknowledgements(t *testing.T) {
	t.Parallel()
	s := startDrainSite(t, "direct", false)
	req := produceOf("t", -1, valueBatch("v"))
	s.user.succeed(req)
	s.uploads.closed.Store(true)
	before := s.writer.Status()[0].NextSeq
	s.user.send(req)
	eventually(t, "the batch", func() bool { return s.writer.Status()[0].NextSeq > before })
	s.root.storePassword("user", "new")
	eventually(t, "the drain", func() bool { return s.Stats().Closed[string(closedAuth)] == 1 })
	s.uploads.closed.Store(false)
	s.user.wantLoginCode(codeNone, receive[*kmsg.ProduceResponse](s.user, req).Topics[0].Partitions[0].ErrorCode)
	s.user.wantClosed()
}

func TestReadAheadStaysWithinItsMemory(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{0, 3 * aheadChunkBytes} {
		synctest.Test(t, func(t *testing.T) {
			want := bytes.Repeat([]byte("0123456"), aheadChunkBytes)
			source := bytes.NewReader(want)
			r := newReadAhead(iotest.HalfReader(source))
			go r.fill(newBudget(size, nil))
			defer r.stop()
			synctest.Wait()
			if ahead := int64(len(want) - source.Len()); ahead < size || ahead > size+aheadChunkBytes {
				t.Errorf("read %d bytes ahead with a budget of %d", ahead, size)
			}
			if !bytes.Equal(must(io.ReadAll(r)), want) {
				t.Error("the input has changed")
			}
		})
	}
}
