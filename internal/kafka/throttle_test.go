package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/server/access"
)

func TestProducerOverItsRateIsThrottled(t *testing.T) {
	t.Parallel()
	token, entry := newToken("team", "append,read,admin")
	entry.Quota.AppendRate = 10
	tokens, replace := openTokens(t, entry)
	s := startServer(t, testOptions{tokens: tokens})
	first, second := s.dial(t), s.dial(t)
	first.login(token)
	second.login(token)
	first.createTopic("t")
	req := produceOf("t", -1, valueBatch(strings.Repeat("v", 100_000)))
	resp := roundTrip[*kmsg.ProduceResponse](first, req)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != codeNone || resp.ThrottleMillis < 9_000_000 {
		t.Fatalf("a batch far above one second's allowance: code %d, throttled for %d ms", code, resp.ThrottleMillis)
	}

	// Another connection of the token was not told to pause, so it gets a response long before the debt is paid.
	resp = roundTrip[*kmsg.ProduceResponse](second, produceOf("t", -1, valueBatch("v")))
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != codeNone || resp.ThrottleMillis < 9_000_000 {
		t.Fatalf("the first batch of another connection: code %d, throttled for %d ms", code, resp.ThrottleMillis)
	}

	// It then ignores the pause.
	accounts := s.stack.Broker.Accounts()
	before := accounts.Usage()[0].Requests
	second.send(req)
	eventually(t, "the request to arrive", func() bool { return accounts.Usage()[0].Requests > before })
	if p := first.fetch(fetchOf("t", 0, 0)); p.HighWatermark != 2 {
		t.Errorf("%d records are stored", p.HighWatermark)
	}
	entry.Quota.AppendRate = 0
	replace(entry)
	resp = receive[*kmsg.ProduceResponse](second, req)
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.BaseOffset != 2 || resp.ThrottleMillis != 0 {
		t.Errorf("after the limit was removed: %+v, throttled for %d ms", p, resp.ThrottleMillis)
	}
	if u := accounts.Usage()[0]; u.AppendedBytes/100_000 != 2 || u.ReadBytes/100_000 != 1 || u.Refusals[access.AppendRate] != 2 {
		t.Errorf("counted %+v", u)
	}
}

func TestFetchWithoutAFreeReadIsThrottled(t *testing.T) {
	t.Parallel()
	token, entry := newToken("team", "append,read,admin")
	entry.Quota.MaxReads = 1
	tokens, _ := openTokens(t, entry)
	s := startServer(t, testOptions{tokens: tokens})
	c := s.dial(t)
	c.login(token)
	c.createTopic("t")
	c.produce(produceOf("t", -1, valueBatch("v")))
	req := wideFetch(12, "t", 1)
	throttled := func(session int32) {
		t.Helper()
		slot := must(s.stack.Broker.Accounts().Named("team").AdmitRead(false))
		defer slot.Release()
		if resp := roundTrip[*kmsg.FetchResponse](c, req); resp.ThrottleMillis == 0 || resp.ErrorCode != codeNone || len(resp.Topics) != 0 || resp.SessionID != session {
			t.Fatalf("in session %d: %+v", session, resp)
		}
	}
	throttled(0)
	req.SessionID = roundTrip[*kmsg.FetchResponse](c, req).SessionID
	req.SessionEpoch++
	throttled(req.SessionID)
	req.SessionEpoch++
	if got := recordsOf(t, c.fetch(req).RecordBatches); len(got) != 1 {
		t.Errorf("the session continued with %d records", len(got))
	}
}
