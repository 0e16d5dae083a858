package importer

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/strandline/strandline/internal/streams/streamops"
)

func TestDryRunReportsEveryObstacleOfATopic(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("expired")
	stop := m.follow()
	m.await(CaughtUp, "", "")
	check(stop())
	m.from.produce("missed", "expired")
	check(must(m.from.Admin.DeleteRecords(ctx, kadm.Offsets{"expired": {0: {Topic: "expired", At: 2}}})).Error())
	m.from.create("bad", "good")
	m.from.commitAt("readers", "good", 1)
	m.from.configure("good", kadm.AlterConfig{Name: maxMessageConfig, Value: new("20000000")})
	must(m.to.Admin.CreateTopic(ctx, 2, 1, nil, "bad"))
	m.to.produce("other", "bad")

	o := m.options()
	o.Overrides = must(ParseOverrides([]string{"bad:compression.type=odd", "bad:typo=1", "expired:retention.ms=soon"}, nil))
	preview, err := DryRun(ctx, o, true)
	if err == nil || Temporary(err) || len(preview.Topics) != 1 || len(preview.Topics[0].Groups) != 1 {
		t.Errorf("got %+v, %v", preview, err)
	}
	for _, part := range []string{"2 partitions", "other records", "--reset bad:compression.type", "--reset bad:typo"} {
		m.want(Failed, "bad", part)
	}
	m.want(Failed, "expired", "remove your --set")
	m.want(Failed, "expired", "offset 1 of")
	m.want(Warning, "good", "16 MiB")
	m.to.wantPhase("", "bad", "good")
}

// plannedRun is a dry run whose plan has new topics, each with another retention.
func plannedRun(to server, topics int, partitions int32) *dryRun {
	d := &dryRun{run: newRun(Options{Report: func(e Event) { to.t.Error(e) }}), planned: plan{topics: topicSet{}}, obstacles: map[string][]error{}}
	d.target.cluster = to.cluster
	for i := range topics {
		wanted := configsOf(fmt.Sprint("+retention.ms=", i+1))
		d.planned.topics[fmt.Sprint(i)] = &topicPair{source: side{layout: layout{partitions: partitions}}, wanted: wanted, changes: configChanges(wanted, nil, nil)}
	}
	return d
}

func TestDryRunAddsUpRetentionRules(t *testing.T) {
	t.Parallel()
	to := startServer(t)
	for topics, want := range map[int]error{1000: nil, 1001: streamops.ErrRuleLimit} {
		d := plannedRun(to, topics, 1)
		d.checkRetentionRules(t.Context())
		if got := errors.Join(d.obstacles[wholeImport]...); !errors.Is(got, want) {
			t.Errorf("%d topics: got %v", topics, got)
		}
	}
}

func TestDryRunAddsUpPartitions(t *testing.T) {
	if testing.Short() {
		t.Skip("the target checks 10,000 partitions")
	}
	t.Parallel()
	d := plannedRun(startLimitedServer(t, 10_000), 1001, 10)
	d.checkPartitionTotal(t.Context())
	if got := fmt.Sprint(d.obstacles); !strings.Contains(got, "10010 more partitions") {
		t.Errorf("got %s", got)
	}
}

func TestDryRunFindsAGroupNameThatTheTargetRefuses(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("g", 513)
	got := must(target{startServer(t).cluster}.committable(t.Context(), []string{"g", long}))
	if got["g"].err != nil || got[long].err == nil || Temporary(got[long].err) {
		t.Errorf("got %v and %v", got["g"].err, got[long].err)
	}
}
