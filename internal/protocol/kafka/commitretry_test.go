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
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/storage/verbs"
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

func TestRetryOfASlowCommitDoesNotRepeatIt(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	var reads atomic.Int32
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	c := startServer(t, testOptions{catalog: func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if slow.Load() && readsCommits(v) {
			reads.Add(1)
			<-stalled.Done()
		}
		return do(ctx)
	}}).dial(t)
	c.createTopic("t")
	joined := roundTrip[*kmsg.ConsumerGroupHeartbeatResponse](c, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 600_000,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	commit := func(offset int64) int16 {
		return roundTrip[*kmsg.OffsetCommitResponse](c, commitOfMember(joined.MemberEpoch, offset)).Topics[0].Partitions[0].ErrorCode
	}
	eventually(t, "the first commit", func() bool { return commit(1) == codeNone })

	slow.Store(true)
	wantGroupCode(t, "a slow commit", commit(7), codeCoordinatorLoadInProgress)
	resume()
	eventually(t, "its retry", func() bool { return commit(7) == codeNone })
	if n := reads.Load(); n != 1 {
		t.Errorf("the commit ran %d times", n)
	}
	fetched := roundTrip[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
	if len(fetched.Topics) != 1 || fetched.Topics[0].Partitions[0].Offset != 7 {
		t.Errorf("%+v", fetched)
	}
}

func TestWhichCommitsShareAResult(t *testing.T) {
	t.Parallel()
	member, outsider := commitOfMember(2, 7), commitOfMember(-1, 7)
	for name, c := range map[string]struct {
		refused, between, next *kmsg.OffsetCommitRequest
		failure                error
		pause                  time.Duration
		shares                 bool
	}{
		"a retry":                 {refused: member, next: member, pause: offsetPatience, shares: true},
		"a late retry":            {refused: member, next: member, pause: defaultTimeout},
		"after a failure":         {refused: member, next: member, failure: catalog.ErrUnavailable},
		"after an answered retry": {refused: member, between: member, next: member},
		"after another commit":    {refused: member, between: commitOfMember(2, 8), next: member},
		"another offset":          {refused: member, next: commitOfMember(2, 8)},
		"another generation":      {refused: member, next: commitOfMember(3, 7)},
		"not a member":            {refused: outsider, next: outsider},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last slowCommit
			attempt := last.take(c.refused)
			last.keep(c.refused, attempt)
			if _, err := attempt.storeOnce(func() ([]error, error) { return []error{nil}, c.failure }); !errors.Is(err, c.failure) {
				t.Errorf("%s: the first commit returned %v", name, err)
			}
			if c.between != nil {
				last.take(c.between)
			}
			time.Sleep(c.pause)
			results, err := last.take(c.next).storeOnce(func() ([]error, error) { return nil, nil })
			if shared := results != nil; err != nil || shared != c.shares {
				t.Errorf("%s: shared the result: %t, error: %v", name, shared, err)
			}
		})
	}
}
