package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/relay"
)

func TestABurstEndsWhenItsClientWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b burst
		var flow backlog
		send := func(bytes int) <-chan struct{} {
			time.Sleep(10 * time.Millisecond)
			flow.arrive(time.Now())
			defer b.leave(&flow, bytes, time.Now())
			return b.join(&flow, time.Now())
		}
		respond := func() {
			for flow.InFlight() > 0 {
				flow.Respond(time.Now(), 1)
			}
		}
		for range 3 {
			if send(minBurstBytes) != nil {
				t.Fatal("a client that waits for each response is delayed")
			}
			respond()
		}
		send(minBurstBytes)
		first := send(minBurstBytes)
		for range relay.UsualInFlight - 2 {
			if first == nil || wakeup.Closed(first) || send(minBurstBytes) != first {
				t.Fatal("overlapping requests are not in one burst")
			}
		}
		if !wakeup.Closed(first) {
			t.Fatal("the burst continues although the client can send no more")
		}
		respond()
		<-send(100) // the pause ends it
		if send(100) != nil {
			t.Fatal("small requests are delayed")
		}
	})
}

// smallProducer is a connection whose requests have one full batch of the default size.
type smallProducer struct {
	burst
	flow backlog
}

func (p *smallProducer) send() <-chan struct{} {
	const batchBytes = 16 << 10
	time.Sleep(time.Millisecond)
	prompt, _ := p.flow.arrive(time.Now())
	ended := p.join(&p.flow, time.Now())
	p.flow.judge(prompt, batchBytes, "app", "host")
	p.leave(&p.flow, batchBytes, time.Now())
	return ended
}

func (p *smallProducer) respond(n int, after time.Duration) {
	time.Sleep(after)
	for range n {
		p.flow.Respond(time.Now(), 1)
	}
}

func TestABlockedProducersRequestsShareABurst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const upload = 20 * time.Millisecond
		var p smallProducer
		for range 5 {
			for range relay.UsualInFlight {
				p.send()
			}
			p.respond(relay.UsualInFlight, upload)
		}
		for range relay.UsualInFlight {
			p.send()
		}
		// One shard is late, so the responses come in two groups.
		p.respond(2, upload)
		first := p.send()
		p.send()
		p.respond(3, upload/2)
		for range 3 {
			if first == nil || wakeup.Closed(first) || p.send() != first {
				t.Fatal("the client's requests in flight are divided between bursts")
			}
		}
		if !wakeup.Closed(first) {
			t.Fatal("the burst continues although the client can send no more")
		}

		// The backlog ends. Only one request waits for others, and no longer than an upload takes.
		p.respond(relay.UsualInFlight, upload)
		for i := range 10 {
			ended, sent := p.send(), time.Now()
			if <-ended; time.Since(sent) > upload || i > 0 && time.Since(sent) > 0 {
				t.Fatalf("single request %d is delayed by %v", i, time.Since(sent))
			}
			p.respond(1, upload)
		}
	})
}
