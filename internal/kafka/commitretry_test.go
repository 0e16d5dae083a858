package kafka

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func commitOfMember(generation int32, offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{
		Version: 9, Group: "g", MemberID: "m", Generation: generation,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}
}

func readsCommits(v verbs.Verb) bool {
	if v.Name != "GetStates" || len(v.About) == 0 {
		return false
	}
	key, _ := v.About[0].(string)
	return strings.HasPrefix(key, topic.CommitKeys)
}

// slowGroup has one member, whose commit of offset 7 was refused as slow and then stored.
type slowGroup struct {
	member, other *testClient
	epoch         int32
	stall         atomic.Pointer[context.Context] // the next read of offsets waits for it to end
}

func newSlowGroup(t *testing.T) *slowGroup {
	t.Helper()
	g := &slowGroup{}
	s := startServer(t, testOptions{catalog: func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if readsCommits(v) {
			if stall := g.stall.Swap(nil); stall != nil {
				<-(*stall).Done()
			}
		}
		return do(ctx)
	}})
	g.member, g.other = s.dial(t), s.dial(t)
	g.member.createTopic("t")
	g.epoch = roundTrip[*kmsg.ConsumerGroupHeartbeatResponse](g.member, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 600_000,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).MemberEpoch
	commitWithRetries(t, g.member, commitOfMember(g.epoch, 1))

	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	g.stall.Store(&stalled)
	wantGroupCode(t, "a slow commit", commitCode(g.member, commitOfMember(g.epoch, 7)), codeCoordinatorLoadInProgress)
	resume()
	g.wantOffset(t)
	return g
}

func commitCode(c *testClient, req *kmsg.OffsetCommitRequest) int16 {
	return roundTrip[*kmsg.OffsetCommitResponse](c, req).Topics[0].Partitions[0].ErrorCode
}

func commitWithRetries(t *testing.T, c *testClient, req *kmsg.OffsetCommitRequest) {
	t.Helper()
	eventually(t, "a commit", func() bool { return commitCode(c, req) == codeNone })
}

func (g *slowGroup) retry(t *testing.T) {
	t.Helper()
	commitWithRetries(t, g.member, commitOfMember(g.epoch, 7))
}

// wantOffset requires that the group has what the member committed.
func (g *slowGroup) wantOffset(t *testing.T) {
	t.Helper()
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	var got kmsg.OffsetFetchResponseTopicPartition
	eventually(t, "a stable offset", func() bool {
		got = roundTrip[*kmsg.OffsetFetchResponse](g.member, req).Topics[0].Partitions[0]
		return got.ErrorCode == codeNone
	})
	if got.Offset != 7 || got.LeaderEpoch != 0 || *got.Metadata != "" {
		t.Errorf("the group has offset %d, leader epoch %d and metadata %q", got.Offset, got.LeaderEpoch, *got.Metadata)
	}
}

func TestRetryOfASlowCommitDoesNotWaitForOtherCommits(t *testing.T) {
	t.Parallel()
	g := newSlowGroup(t)
	g.stall.Store(new(t.Context()))
	g.other.send(commitOfMember(g.epoch, 8))
	eventually(t, "another commit to stall", func() bool { return g.stall.Load() == nil })
	g.retry(t)
	g.wantOffset(t)
}

func TestRetryOfASlowCommitReplacesALaterCommit(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for name, later := range map[string]kmsg.OffsetCommitRequestTopicPartition{
		"offset":       {Offset: 3},
		"leader epoch": {Offset: 7, LeaderEpoch: -1},
		"metadata":     {Offset: 7, Metadata: new("other")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newSlowGroup(t)
			req := commitOfMember(g.epoch, 0)
			req.Topics[0].Partitions[0] = later
			commitWithRetries(t, g.other, req)
			g.retry(t)
			g.wantOffset(t)
		})
	}
}

func TestRetryOfASlowCommitReplacesAPendingOffset(t *testing.T) {
	t.Parallel()
	g := newSlowGroup(t)
	p, code := g.other.initTransactions("tx")
	wantGroupCode(t, "initialising", code, codeNone)
	wantGroupCode(t, "adding the group", g.other.addGroup(p, "g"), codeNone)
	sent := roundTrip[*kmsg.TxnOffsetCommitResponse](g.other, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.ID, ProducerID: p.ProducerID, Group: "g",
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 3}}}},
	})
	wantGroupCode(t, "sending the offset", sent.Topics[0].Partitions[0].ErrorCode, codeNone)
	g.retry(t)
	wantGroupCode(t, "ending the transaction", roundTrip[*kmsg.EndTxnResponse](g.other, commitOf(p)).ErrorCode, codeNone)
	g.wantOffset(t)
}

func TestWhichCommitsShareAResult(t *testing.T) {
	t.Parallel()
	member, outsider := commitOfMember(2, 7), commitOfMember(-1, 7)
	for name, c := range map[string]struct {
		refused, between, next *kmsg.OffsetCommitRequest
		failure, partition     error
		pause                  time.Duration
		shares                 bool
	}{
		"a retry":                 {refused: member, next: member, pause: offsetPatience, shares: true},
		"a late retry":            {refused: member, next: member, pause: defaultTimeout},
		"after a failure":         {refused: member, next: member, failure: catalog.ErrUnavailable},
		"after a partial failure": {refused: member, next: member, partition: catalog.ErrUnavailable},
		"after an answered retry": {refused: member, between: member, next: member},
		"after another commit":    {refused: member, between: commitOfMember(2, 8), next: member},
		"another offset":          {refused: member, next: commitOfMember(2, 8)},
		"another generation":      {refused: member, next: commitOfMember(3, 7)},
		"not a member":            {refused: outsider, next: outsider},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last slowCommit
			unchanged := func() bool { return true }
			attempt := last.take(c.refused)
			last.keep(c.refused, attempt)
			if _, err := attempt.storeOnce(func() ([]error, error) { return []error{nil, c.partition}, c.failure }, unchanged); !errors.Is(err, c.failure) {
				t.Errorf("%s: the first commit returned %v", name, err)
			}
			if c.between != nil {
				last.take(c.between)
			}
			time.Sleep(c.pause)
			results, err := last.take(c.next).storeOnce(func() ([]error, error) { return []error{nil}, nil }, unchanged)
			if shared := results == nil; err != nil || shared != c.shares {
				t.Errorf("%s: shared the result: %t, error: %v", name, shared, err)
			}
		})
	}
}
