package importer

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// when calls act before the run continues after an event.
func when(o Options, part string, act func()) Options {
	report := o.Report
	o.Report = func(e Event) {
		if report(e); strings.Contains(e.Message, part) {
			act()
		}
	}
	return o
}

func (s server) joinWithPattern(group, pattern string) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.SubscribedTopicRegex = group, "member", 60_000, &pattern
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	check(kerr.ErrorForCode(must(req.RequestWith(s.t.Context(), s.Client)).ErrorCode))
}

// openTransaction writes a record to one topic, and a group's first offset for another.
func (s server) openTransaction(id, written, group, read string) {
	ctx, c := s.t.Context(), s.client(kgo.TransactionalID(id))
	check(c.BeginTransaction())
	check(c.ProduceSync(ctx, &kgo.Record{Topic: written}).FirstErr())
	producer, epoch, err := c.ProducerID(ctx)
	check(err)
	must((&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group}).RequestWith(ctx, c))
	req := kmsg.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group, Generation: -1}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: read, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}
	check(kerr.ErrorForCode(must(req.RequestWith(ctx, c)).Topics[0].Partitions[0].ErrorCode))
}

func TestFinishRefusesTopicsInUse(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	culprits := map[string]string{
		"classic": "(old)", "matched": "(modern)", "old-counts-changelog": "(old)", "open": "payer", "pending": "(exact)",
		"growing": "partition 0", "late": "", "last": "growing", "moving": "(assigned)", "started": "group early",
	}
	m.from.create(append(sortedKeys(culprits), "idle")...)
	m.from.commitAt("old", "idle", 1) // an active group that no longer reads this topic
	m.from.commitAt("early", "started", 1)
	check(m.from.client(kgo.ConsumerGroup("old"), kgo.ConsumeTopics("classic"), kgo.DisableAutoCommit()).PollFetches(ctx).Err())
	m.from.joinWithPattern("modern", "mat.*")
	m.from.openTransaction("payer", "open", "exact", "pending")
	o := when(m.options(), "is idle", func() { m.from.produce("more", "growing") })
	o = when(o, "Copying the rest", func() {
		m.from.produce("more", "late")
		m.from.commitAt("assigned", "moving", 1)
		m.to.joinWithPattern("early", "started")
	})
	o = when(o, "has not changed", func() { m.from.produce("more", "last") })
	if err := Finish(ctx, o); !Temporary(err) {
		t.Errorf("got %v, want a temporary error", err)
	}
	for name, culprit := range culprits {
		m.want(Failed, name, culprit)
	}
	m.to.wantPhase(importwire.Copying, sortedKeys(culprits)...)
	m.to.wantPhase(importwire.Finished, "idle")
}

func TestFinishCanBeRepeated(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("orders")
	m.from.commitAt("billing", "orders", 1)
	for _, step := range []string{"copying 1 partition", "is idle", "Copying the rest", "groups' offsets", "has not changed"} {
		interrupted, cancel := context.WithCancel(ctx)
		if err := Finish(interrupted, when(m.options(), step, cancel)); err == nil {
			t.Fatalf("an interruption at %q was a success", step)
		}
		m.to.wantPhase(importwire.Copying, "orders")
	}
	wantOffset := func(want int64) {
		t.Helper()
		check(Finish(ctx, m.options()))
		if got := must(m.to.Admin.FetchOffsets(ctx, "billing"))["orders"][0]; got.At != want || got.Metadata != "stream time" {
			t.Errorf("the group has %+v, want the offset %d", got, want)
		}
	}
	wantOffset(1)
	m.to.produce("here", "orders")
	m.to.commitAt("billing", "orders", 2)
	wantOffset(2)
	for _, end := range []string{"offset 2", "offset 3"} { // at the target's end, then after it
		m.from.produce("there", "orders")
		if Finish(ctx, m.options()) == nil {
			t.Error("a record was silently left in the source")
		}
		m.want(Failed, "orders", end)
	}
}

func TestFinishDoesNotIgnoreACLsOfFinishedTopics(t *testing.T) {
	m := newMigration(t)
	m.from.create("orders")
	o := m.options()
	check(Finish(t.Context(), o))
	o.ACLs = true
	if err := Finish(t.Context(), o); !errors.Is(err, kerr.SecurityDisabled) {
		t.Errorf("got %v, want the refusal of a target without authentication", err)
	}
}

func TestRefusedLookupNamesTheNextStep(t *testing.T) {
	refused := func(context.Context, []string, results[struct{}]) error { return kerr.GroupAuthorizationFailed }
	got := results[struct{}]{}
	batch[struct{}]{send: refused}.attempt(t.Context(), []string{"billing"}, got)
	if err := got["billing"].err; !errors.Is(err, kerr.GroupAuthorizationFailed) || !strings.Contains(err.Error(), "--help") {
		t.Errorf("got %v, want a refusal that names --help", err)
	}
}
