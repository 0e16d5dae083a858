package undelete

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func (s *site) createTopic(name string, partitions int32) {
	must(s.admin.CreateTopic(s.ctx, partitions, 1, map[string]*string{"retention.ms": new("86400000")}, name))
}

func (s *site) produce(c *kgo.Client, name string, partition int32, value string) int64 {
	r := &kgo.Record{
		Topic: name, Partition: partition, Key: []byte("key of " + value), Value: []byte(value),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(value)}}, Timestamp: time.UnixMilli(1e12),
	}
	check(c.ProduceSync(s.ctx, r).FirstErr())
	return r.Offset
}

// wantRecords reads partition 0 without isolation, so it would see aborted records.
func (s *site) wantRecords(name string, want ...string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	c := s.kafka(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().AtStart()}}))
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range c.PollFetches(ctx).Records() {
			value := string(r.Value)
			got = append(got, fmt.Sprint(r.Offset, " ", value))
			if string(r.Key) != "key of "+value || string(r.Headers[0].Value) != value || r.Timestamp.UnixMilli() != 1e12 {
				s.Errorf("changed record %+v", r)
			}
		}
	}
	if !slices.Equal(got, want) {
		s.Fatalf("%s has %q, want %q", name, got, want)
	}
}

func offsetAt(name string, partition int32, at int64) kadm.Offsets {
	return kadm.Offsets{name: {partition: {Topic: name, Partition: partition, At: at, LeaderEpoch: -1}}}
}

func TestDeletedTopicReturns(t *testing.T) {
	effort.Long(t)
	s := newSite(t)
	s.createTopic("orders", 3)
	s.createTopic("copy", 1) // the snapshot's own topic of the new name must not interfere
	plain, txn := s.kafka(), s.kafka(kgo.TransactionalID("t"))
	s.produce(plain, "copy", 0, "unrelated")
	for partition := range int32(2) {
		s.produce(plain, "orders", partition, "trimmed")
		check(must(s.admin.DeleteRecords(s.ctx, offsetAt("orders", partition, 1))).Error())
	}
	check(txn.BeginTransaction())
	s.produce(txn, "orders", 0, "aborted")
	check(txn.EndTransaction(s.ctx, kgo.TryAbort))
	check(txn.BeginTransaction())
	committed := s.produce(txn, "orders", 0, "committed")
	check(txn.EndTransaction(s.ctx, kgo.TryCommit))
	check(txn.BeginTransaction())
	s.produce(txn, "orders", 0, "open")
	last := s.produce(plain, "orders", 0, "last")
	check(s.admin.CommitAllOffsets(s.ctx, "billing", offsetAt("orders", 0, last)))
	check(s.admin.CommitAllOffsets(s.ctx, "unrelated", offsetAt("copy", 0, 1)))
	s.snapshot()
	check(txn.EndTransaction(s.ctx, kgo.TryAbort))
	check(must(s.admin.DeleteTopics(s.ctx, "orders", "copy")).Error())

	for name, gap := range map[string]int64{"orders": topic.LossGap, "copy": 0} {
		got := must(Topic(s.ctx, s.conn, s.http, s.options("orders", name)))
		want := []Partition{{0, 1, last + 1, last + 1 + gap}, {1, 1, 1, 1 + gap}, {2, 0, 0, gap}}
		if !slices.Equal(got.Partitions, want) || got.OffsetGap != gap || !slices.Equal(got.Groups, []string{"billing"}) {
			t.Fatalf("got %+v, want %v", got, want)
		}
		for _, p := range want {
			if at := s.produce(s.kafka(), name, int32(p.Partition), "new"); at != p.Next {
				t.Errorf("%s: a new record has offset %d in %+v", name, at, p)
			}
		}
		s.wantRecords(name, fmt.Sprint(committed, " committed"), fmt.Sprint(last, " last"), fmt.Sprint(want[0].Next, " new"))
		if at := must(s.admin.FetchOffsets(s.ctx, "billing"))[name][0].At; at != last {
			t.Errorf("%s: the group is at %d", name, at)
		}
		if configs := must(s.http.DescribeTopic(s.ctx, name)).Configs; configs["retention.ms"] != "86400000" {
			t.Errorf("%s has the configs %v", name, configs)
		}
	}
}

func TestInterruptedTopicKeepsItsSnapshot(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 1)
	s.produce(s.kafka(), "orders", 0, "a")
	check(s.admin.CommitAllOffsets(s.ctx, "billing", offsetAt("orders", 0, 1)))
	first := s.snapshot()
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	o := s.options("orders", "")
	for _, step := range []string{"Reading", "copying", "the rest", "groups' offsets", "Opening"} {
		if _, err := Topic(s.killAt(&o, step), s.conn, s.http, o); err == nil || !strings.Contains(err.Error(), "interrupted") {
			t.Fatalf("not interrupted at %q: %v", step, err)
		}
	}
	unfinished := s.snapshot()
	for _, again := range []bool{false, true} {
		if got := must(Topic(s.ctx, s.conn, s.http, o)); got.Snapshot != first.ID || got.AlreadyRestored != again {
			t.Fatalf("got %+v", got)
		}
	}
	state := must(importer.Inspect(s.ctx, s.conn, "orders")).Import
	earlier, _ := parseOrigin(state.Source)
	_, nextDay := newJob(o).choose(s.ctx, earlier, mayBeRerun(state, time.Now().Add(24*time.Hour)))
	s.wantError(nextDay, ErrTargetInUse, first.ID)
	s.produce(s.kafka(), "orders", 0, "b")
	o.Choice.ID = unfinished.ID
	_, err := Topic(s.ctx, s.conn, s.http, o)
	s.wantError(err, ErrTargetInUse, first.ID)
	o.As = "other"
	_, err = Topic(s.ctx, s.conn, s.http, o)
	s.wantError(err, ErrNotInSnapshot, "--snapshot "+first.ID)

	s.snapshot() // a restored topic can be restored again
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	must(Topic(s.ctx, s.conn, s.http, s.options("orders", "")))
	s.produce(s.kafka(), "orders", 0, "c")
	s.wantRecords("orders", "0 a", fmt.Sprint(topic.LossGap+1, " b"), fmt.Sprint(2*topic.LossGap+2, " c"))
}

func TestTopicRefusals(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 1)
	s.createTopic("wide", 2)
	s.snapshot()
	s.produce(s.kafka(), "orders", 0, "a")
	check(s.admin.CommitAllOffsets(s.ctx, "billing", offsetAt("orders", 0, 1)))
	newest := s.snapshot()
	refuse := func(name, as string, kind error, part string) {
		t.Helper()
		o := s.options(name, as)
		_, err := Topic(s.ctx, s.conn, s.http, o)
		s.wantError(err, kind, part)
	}
	refuse("orders", "", ErrTargetInUse, "--as")
	refuse("orders", "wide", ErrTargetInUse, "2 partitions")
	refuse("wide", "", ErrNothingToRestore, "--at")
	refuse("typo", "", ErrNotInSnapshot, "check the name")

	s.createTopic("empty", 1)
	assigned := make(chan struct{}, 8)
	consumer := s.kafka(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("empty"),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))
	<-assigned
	refuse("orders", "empty", importer.ErrTryAgain, "billing")
	if must(importer.Inspect(s.ctx, s.conn, "empty")).Used() {
		t.Fatal("records were copied for a running consumer")
	}
	consumer.Close()
	must(Topic(s.ctx, s.conn, s.http, s.options("orders", "empty")))
	refuse("wide", "empty", ErrTargetInUse, "another name")

	must(s.admin.DeleteTopic(s.ctx, "orders"))
	s.snapshot()
	s.snapshot()
	refuse("orders", "", ErrNotInSnapshot, "--snapshot "+newest.ID)
}

func FuzzOrigin(f *testing.F) {
	f.Add(origin{"id", digest("orders"), digest("2h")}.String())
	f.Add("undelete:::")
	f.Fuzz(func(t *testing.T, text string) {
		o, valid := parseOrigin(text)
		changesText := valid && o.String() != text
		if valid == (o == origin{}) || changesText {
			t.Fatalf("%q gives %+v, %t", text, o, valid)
		}
	})
}
