package importer

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

func TestFinishContinuesAtTheCheckpoint(t *testing.T) {
	m, ctx, names := newMigration(t), t.Context(), []string{"orders"}
	m.from.create("orders")
	m.from.produce("more", slices.Repeat(names, 99)...)
	stop := m.follow()
	m.await(CaughtUp, "", "")
	state := m.to.states(ctx, names)["orders"].value
	check(stop())
	if !slices.Equal(state.checkpoint.Offsets, []int64{100}) || m.to.config("orders", importwire.CheckpointConfig).value != "" {
		t.Errorf("the checkpoint is %v, or is listed among the configs", state.checkpoint)
	}
	state.checkpoint.TopicID[0]++
	foreign := edit{state: state.State, settings: []setting{{name: importwire.CheckpointConfig, value: state.checkpoint.String()}}}
	err := target{m.to.cluster}.apply(ctx, map[string]edit{"orders": foreign}, store)["orders"].err
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("the checkpoint of another topic got %v", err)
	}
	check(Finish(ctx, m.options()))
	m.want(Finished, "orders", "84 earlier offsets")
	m.want(Finished, "orders", "100 offsets in all")
}

func TestVerifyReportsEachImportedTopic(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("orders", "clicks")
	m.to.create("own")
	if Verify(ctx, m.options()) == nil {
		t.Error("comparing no topic was a success")
	}
	check(Finish(ctx, m.options()))
	m.to.produce("here", "clicks")
	check(must(m.to.Admin.DeleteRecords(ctx, kadm.Offsets{"clicks": {0: {Topic: "clicks", At: 1}}})).Error())
	if err := Verify(ctx, m.options()); err == nil || Temporary(err) {
		t.Errorf("with a record that only the source has: got %v, want a permanent error", err)
	}
	m.want(Failed, "clicks", "only the source still has 1 offset")
	m.want(Compared, "orders", "1 equal record")

	check(must(m.from.Admin.DeleteRecords(ctx, kadm.Offsets{"clicks": {0: {Topic: "clicks", At: 1}}})).Error())
	check(Verify(ctx, m.options()))

	m.from.produce("there", "orders", "orders")
	if err := Verify(ctx, m.options()); err == nil || Temporary(err) {
		t.Errorf("got %v, want a permanent error", err)
	}
	m.want(Differs, "orders", "partition 0, offsets 1 to 2")
	m.want(Failed, "orders", "topics delete")
}

func TestVerifyFailsUntilEverythingIsCopied(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("orders")
	stop := m.follow()
	m.await(CaughtUp, "", "")
	check(stop())
	check(Verify(ctx, m.options()))
	m.from.produce("later", "orders")
	if Verify(ctx, m.options()) == nil {
		t.Error("a record that was not copied is no failure")
	}
	m.want(Failed, "orders", "yet to copy")
}

func TestABusyPartitionDoesNotHideAStarvedOne(t *testing.T) {
	var m meter
	for second := range int64(10) {
		partitions := []logcopy.Position{{Known: true, Copied: 1000 * second, End: 1000 * second}, {Known: true, End: 5}}
		if m.add(newSample(time.Unix(second, 0), []logcopy.Progress{{Partitions: partitions}})).CaughtUp {
			t.Fatalf("caught up after %d seconds", second)
		}
	}
}

func TestOnlyChangedCheckpointsAreSaved(t *testing.T) {
	for _, test := range []struct {
		stored, next []int64
		want         bool
	}{
		{nil, []int64{0}, false},
		{nil, []int64{5}, true},
		{[]int64{5}, nil, false},
		{[]int64{5}, []int64{5}, false},
		{[]int64{5}, []int64{0}, true},
	} {
		c := checkpoints{saved: map[string]string{}}
		c.noteStored("t", importwire.Checkpoint{Offsets: test.stored})
		if got := c.needsSaving("t", importwire.Checkpoint{Offsets: test.next}); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestFinishWarnsOfRecordsThatOnlyTheSourceHas(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("orders")
	stop := m.follow()
	m.await(CaughtUp, "", "")
	check(stop())
	check(must(m.to.Admin.DeleteRecords(ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})).Error())
	check(Finish(ctx, m.options()))
	m.want(Warning, "orders", "could not compare 1 offset")
	if m.reported(Finished, "orders", "whole topic") {
		t.Error("it claims to have compared the whole topic")
	}
}
