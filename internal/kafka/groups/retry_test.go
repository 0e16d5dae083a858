package groups

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// retriedRequest is a request whose retry finds nothing left to change.
type retriedRequest struct {
	send    func(context.Context, realWriter) error
	retried error // the retry's result
}

var testCursor = streamops.CursorID{Stream: "s", Name: "c"}

var retriedRequests = map[string]retriedRequest{
	"first commit": {send: func(_ context.Context, w realWriter) error { return w.commit(outsider, "u", 0) }},
	"reset":        {send: func(_ context.Context, w realWriter) error { return w.commit(outsider, "t", 1) }},
	"delete offsets": {send: func(ctx context.Context, w realWriter) error {
		return sitetest.ErrOf(w.DeleteOffsets(ctx, "g", []topics.Partition{{Topic: "t"}}))
	}},
	"delete group": {func(ctx context.Context, w realWriter) error { return w.DeleteGroup(ctx, "g") }, ErrNoGroup},
	"create topic": {func(ctx context.Context, w realWriter) error {
		create := topics.NewTopic{Name: "v", Partitions: 2, Configs: map[string]string{"retention.ms": "7200000"}}
		return sitetest.ErrOf(w.topics.For(w.caller).CreateTopic(ctx, create))
	}, topics.ErrTopicExists},
	"add partitions": {func(ctx context.Context, w realWriter) error {
		return w.topics.For(w.caller).AddPartitions(ctx, "t", 2, false)
	}, topics.ErrPartitions},
	"reset retention.ms": {send: func(ctx context.Context, w realWriter) error {
		return w.topics.For(w.caller).AlterTopic(ctx, "t", map[string]*string{"retention.ms": nil}, false)
	}},
	"reassign": {send: func(ctx context.Context, w realWriter) error {
		return sitetest.ErrOf(w.topics.For(w.caller).Reassign(ctx, topics.Reassignment{Name: "t", Factors: map[int32]int{0: 3}}))
	}},
	"set defaults": {send: func(ctx context.Context, w realWriter) error {
		changes := []topics.ConfigChange{{Name: "log.cleanup.policy", Value: "compact"}, {Name: "log.retention.ms", Value: "7200000"}}
		return w.topics.For(w.caller).AlterDefaults(ctx, topics.Alteration{Changes: changes})
	}},
	"delete rule": {func(ctx context.Context, w realWriter) error {
		return w.broker.Parts().Streams.ChangeRule(ctx, streamops.RuleChange{Prefix: "s", Remove: true})
	}, streamops.ErrNoRule},
	"delete cursor": {func(ctx context.Context, w realWriter) error {
		return w.broker.Parts().Streams.RemoveCursor(ctx, testCursor)
	}, streamops.ErrNoCursor},
}

// requestedState prints all that retriedRequests change.
func requestedState(x *sitetest.Site) string {
	var lines []string
	for _, prefix := range []string{topic.TopicKeys, topic.DefaultsKey, topic.CommitKeys, statetable.Cursors} {
		for _, r := range sitetest.Must(catalog.AllState(x.T.Context(), x.Cat, prefix))(x.T) {
			lines = append(lines, r.Key+" "+string(r.Value))
		}
	}
	rules := sitetest.Must(streamops.New(x.Cat, nil, nil).Rules(x.T.Context()))(x.T)
	return fmt.Sprintln(strings.Join(lines, "\n"), rules)
}

func TestRetriedRequestSurvivesARebuild(t *testing.T) {
	for name, request := range retriedRequests {
		t.Run(name, func(t *testing.T) { request.test(t, false) })
		t.Run(name+" at another writer", func(t *testing.T) { request.test(t, true) })
	}
}

func (r retriedRequest) test(t *testing.T, moves bool) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		var failing atomic.Bool
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "UpdateState" && v.About[0] == statetable.Journal+"number" && failing.Load() {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		ctx, w := t.Context(), startWriter(x)
		w.create("t")
		w.create("u")
		w.Write("topics/t/0", localtier.AckShared, 5, 10)
		w.Write("s", localtier.AckShared, 1, 10)
		x.Must(w.commit(outsider, "t", 5))
		x.Must(w.topics.For(w.caller).AlterTopic(ctx, "t", map[string]*string{"retention.ms": new("3600000")}, false))
		x.Must(w.broker.Parts().Streams.ChangeRule(ctx, streamops.RuleChange{Prefix: "s", Age: time.Hour}))
		sitetest.Must(w.broker.Parts().Streams.ResetCursor(ctx, testCursor, segment.Pos{}))(t)

		failing.Store(true)
		for range 2 {
			x.Want(r.send(ctx, w), catalog.ErrUnavailable)
		}
		if failing.Store(false); moves {
			w.Stop()
			w = startWriter(x)
		}
		x.Want(r.send(ctx, w), r.retried)
		if left := sitetest.Must(catalog.AllState(ctx, x.Cat, statetable.Journal+"pending/"))(t); len(left) > 0 {
			t.Errorf("the next request would write another entry for %q", left[0].Value)
		}
		want := requestedState(x)
		w.Kill()
		x.Rebuild(false)
		if got := requestedState(x); got != want {
			t.Errorf("the rebuild restored\n%swant\n%s", got, want)
		}
	})
}
