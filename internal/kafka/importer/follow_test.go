package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

func TestFollowsChangesAndDropsEndedTopics(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("_schemas", "finished", "abandoned", "deleted")
	m.from.configure("_schemas", kadm.AlterConfig{Name: "max.message.bytes", Value: new("5000")})
	stop := m.follow()
	m.await(CaughtUp, "", "--finish")

	check(Finish(ctx, m.options("finished")))
	check(Abandon(ctx, m.options("abandoned")))
	must(m.to.Admin.DeleteTopic(ctx, "deleted"))
	for _, name := range []string{"finished", "abandoned", "deleted"} {
		m.await(Dropped, name, name)
	}
	m.to.produce("open", "finished", "abandoned")

	m.from.create("new")
	m.from.configure("_schemas", kadm.AlterConfig{Name: "max.message.bytes", Op: kadm.DeleteConfig})
	check(must(m.from.Admin.UpdatePartitions(ctx, 3, "_schemas")).Error())
	m.await(Copying, "new", "")
	m.await(Changed, "_schemas", "3 partitions")
	m.await(Changed, "_schemas", "max.message.bytes reset")
	check(stop())
	layouts := m.to.layouts(ctx, []string{"_schemas", "deleted"})
	if got := layouts["_schemas"].value; got.partitions != 3 || got.factor != 3 || layouts["deleted"].value.exists() {
		t.Errorf("the target has %+v", layouts)
	}
	if got := m.to.config("_schemas", "max.message.bytes"); got.own {
		t.Errorf("the target keeps the override %+v", got)
	}
	if Finish(ctx, m.options("abandoned")) == nil || Abandon(ctx, m.options("finished")) == nil {
		t.Error("an import ended in two ways")
	}

	swapped, same := m.options(), m.options()
	swapped.Source, swapped.Target, same.Target = m.to.conn, m.from.conn, m.from.conn
	for _, o := range []Options{swapped, same, m.options("unknown"), m.options(offsetsTopic)} {
		if err := Finish(ctx, o); !errors.Is(err, ErrUsage) {
			t.Errorf("got %v, want a usage error", err)
		}
	}
	if got := must(m.from.topicNames(ctx)); len(got) != 5 {
		t.Errorf("the source has the topics %v", got)
	}
}

func TestOneTopicDoesNotStopTheOthers(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("recreated", "gone")
	stop := m.follow()
	m.await(CaughtUp, "", "")
	check(stop())
	check(must(m.from.Admin.DeleteTopics(ctx, "recreated", "gone")).Error())
	m.from.create("recreated", "used", "wider", "empty", "good")
	m.from.configure("used", kadm.AlterConfig{Name: "retention.ms", Value: new("3600000")})
	m.to.create("used")
	must(m.to.Admin.CreateTopic(ctx, 2, 1, nil, "wider"))
	must(m.to.Admin.CreateTopic(ctx, 1, 1, nil, "empty"))

	preview, err := DryRun(ctx, m.options(), true)
	if err == nil || len(preview.Topics) != 2 || preview.Topics[0].Action != "fill" || preview.Topics[1].Offsets != 1 {
		t.Errorf("the dry run returned %+v, %v", preview, err)
	}
	m.to.wantPhase("", "empty", "good")

	m.events = nil
	if err := Finish(ctx, m.options()); err == nil || Temporary(err) {
		t.Errorf("got %v, want a permanent error", err)
	}
	for name, part := range map[string]string{"recreated": "created it again", "gone": "--abandon", "used": "other records", "wider": "2 partitions"} {
		m.want(Failed, name, part)
	}
	m.to.wantPhase(importwire.Finished, "empty", "good")
	if got := m.to.config("used", "retention.ms"); got.own {
		t.Errorf("somebody else's topic got the retention %+v", got)
	}
}

func TestChecksTheLeadersBeforeChangingATopic(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	check(must(m.from.Admin.CreateTopics(ctx, 2, 1, map[string]*string{"retention.ms": new("3600000")}, "used", "empty")).Error())
	check(must(m.to.Admin.CreateTopics(ctx, 1, 1, nil, "used", "empty")).Error())
	m.to.produce("other", "used")

	if Finish(ctx, m.options()) == nil {
		t.Error("a topic with other records was imported")
	}
	m.want(Failed, "used", foreignTopicAdvice) // not the refusal of the target, which can miss mirrored records
	m.to.wantPhase("", "used")
	m.to.wantPhase(importwire.Finished, "empty")
	if got := m.to.config("used", "retention.ms"); got.own {
		t.Errorf("somebody else's topic got the retention %+v", got)
	}
}

func TestTheTargetDecidesWhatIsSupported(t *testing.T) {
	m := newMigration(t)
	r := newRun(m.options())
	r.target = target{m.to.cluster}
	kept, vendor := setting{name: "segment.ms", value: "5"}, setting{name: "vendor.tier", value: "on"}
	p := plan{topicSet{}, problems{}}
	add := func(name string, changes ...setting) {
		p.topics[name] = &topicPair{name: name, sourceID: "source", source: side{layout: layout{partitions: 1}}, changes: changes}
	}
	for i := range pageSize + 1 {
		add(fmt.Sprint("t", i), kept, vendor)
	}
	add("policy", setting{name: "cleanup.policy", value: "archive"})
	r.validate(t.Context(), p)
	if len(p.problems) != 1 || p.problems["policy"] == nil || !slices.Equal(p.topics["t99"].changes, []setting{kept}) {
		t.Errorf("got the problems %v and the changes %v", p.problems, p.topics["t99"].changes)
	}
	m.want(Warning, "t99", "vendor.tier")
}

func TestCatchingUpNamesTheFailedTopics(t *testing.T) {
	effort.Long(t)
	m := newMigration(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	m.from.create("good", "gone", "used")
	m.to.create("used")
	o := when(m.options(), "failed: used. Keep", func() { must(m.from.Admin.DeleteTopic(ctx, "gone")) })
	o = when(o, "failed: gone, used. Keep", cancel)
	report := o.Report
	o.Report = func(e Event) {
		omitted := (e.Kind == CaughtUp || e.Kind == Progressed) && !slices.Contains(e.FailedTopics, "used")
		if omitted || e.Progress != nil && e.Progress.CaughtUp {
			t.Errorf("%+v hides the failed topic", e)
		}
		report(e)
	}
	if Follow(ctx, o) == nil || m.reported(CaughtUp, "", "stop the topics'") {
		t.Error("the import succeeded, or advised switching all topics")
	}
	m.want(CaughtUp, "", "gone, used")
}
