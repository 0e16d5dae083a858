package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// alias gives one topic of a source another name and identity in a run. The zero value changes nothing.
type alias struct{ clusterName, runName, sourceID string }

func (a alias) inCluster(name string) string {
	if name == a.runName {
		return a.clusterName
	}
	return name
}

func (a alias) inRun(name string) string {
	if name == a.clusterName {
		return a.runName
	}
	return name
}

// Existing is a topic in the target. The zero value is one that does not exist.
type Existing struct {
	Import       importwire.State
	Starts, Ends []int64 // by partition
}

// Used reports whether the topic has or had records.
func (e Existing) Used() bool {
	return slices.ContainsFunc(e.Ends, func(end int64) bool { return end > 0 })
}

// Inspect describes a topic in the target, and never creates it.
func Inspect(ctx context.Context, conn kafkaclient.Connection, name string) (Existing, error) {
	c, err := connect(ctx, "the target", conn)
	if err != nil {
		return Existing{}, err
	}
	defer c.Client.Close()
	found := c.layouts(ctx, []string{name})[name]
	if found.err != nil || !found.value.exists() {
		return Existing{}, found.err
	}
	topics := topicSet{name: {source: side{layout: found.value}}}
	starts, ends := c.offsets(ctx, topics, logStart)[name], c.offsets(ctx, topics, highWatermark)[name]
	state := c.states(ctx, []string{name})[name]
	return Existing{state.value.State, starts.value, ends.value}, cmp.Or(starts.err, ends.err, state.err)
}

// ConfirmFinished repeats the opening of a topic, which an interrupted run may have saved only in the catalog.
func ConfirmFinished(ctx context.Context, conn kafkaclient.Connection, name, sourceID string) error {
	c, err := connect(ctx, "the target", conn)
	if err != nil {
		return err
	}
	defer c.Client.Close()
	return target{c}.apply(ctx, openings(topicSet{name: {sourceID: sourceID}}), store)[name].err
}

// RestoreOptions describe the copy of one topic from a source that never changes.
type RestoreOptions struct {
	Source, Target kafkaclient.Connection
	Topic, As      string // the names in the source and in the target
	// SourceID is stored in the target's topic. Only a run with the same ID can continue the copy.
	SourceID string
	// RefuseEmpty makes a topic without records ErrEmpty.
	RefuseEmpty bool
	Report      func(Event)
	Tick        time.Duration
}

// ErrEmpty means that the topic has no records in the source. The target is unchanged.
var ErrEmpty = errors.New("the topic is empty")

// Restored is a topic that Restore has opened.
type Restored struct {
	Starts, Ends []int64  // by partition
	Groups       []string // whose offsets were copied
}

// Restore is Finish for a snapshot of a deployment. It need not wait for the source to be idle, and
// the source may have the target's cluster ID.
func Restore(ctx context.Context, o RestoreOptions) (_ Restored, err error) {
	r := newRun(Options{Source: o.Source, Target: o.Target, Topics: []string{o.As}, Report: o.Report, Tick: o.Tick})
	defer r.close()
	if r.source, err = connect(ctx, "the snapshot", o.Source); err != nil {
		return Restored{}, err
	}
	if r.target.cluster, err = connect(ctx, "the target", o.Target); err != nil {
		return Restored{}, err
	}
	r.restoring, r.source.alias = true, alias{o.Topic, o.As, o.SourceID}
	err = r.checkTarget(ctx)
	if errors.Is(err, ErrUsage) {
		return Restored{}, usageError(errors.New("the target does not accept restored topics; check that it is a Strandline writer"))
	}
	if err != nil {
		return Restored{}, err
	}
	if r.copier, err = logcopy.Open(o.Source.Options(), o.Target.Options()); err != nil {
		return Restored{}, err
	}
	return r.restore(ctx, o.As, o.RefuseEmpty)
}

func (r *run) restore(ctx context.Context, name string, refuseEmpty bool) (Restored, error) {
	described := r.source.layouts(ctx, r.Topics)[name]
	if described.err != nil {
		return Restored{}, described.err
	}
	topics := topicSet{name: {source: side{layout: described.value}}}
	// A quick request could return the offsets of another topic that has the new name in the source.
	frozen, err := r.snapshot(ctx, topics, thorough)
	starts := r.source.offsets(ctx, topics, logStart)[name]
	if err := cmp.Or(err, frozen.ends[name].err, starts.err); err != nil {
		return Restored{}, err
	}
	onlyGaps := func(start, end int64) bool { return (end-start)%topic.LossGap == 0 }
	if refuseEmpty && slices.EqualFunc(starts.value, frozen.ends[name].value, onlyGaps) {
		return Restored{}, ErrEmpty
	}
	groups := groupsOf(name, frozen.commits)
	if err := r.target.refuseActive(ctx, name, groups); err != nil {
		return Restored{}, err
	}
	found, err := r.reconcile(ctx)
	if err := cmp.Or(err, found[name]); err != nil {
		return Restored{}, err
	}
	if r.copying[name] == nil {
		return Restored{}, tryAgain(errors.New("another command has just ended this copy; run this again"))
	}
	if err := r.copyRest(ctx, frozen, map[string]int64{})[name]; err != nil {
		return Restored{}, err
	}
	if err := r.checkBounds(ctx, frozen)[name]; err != nil {
		return Restored{}, err
	}
	r.report(Checking, "", "Copying the groups' offsets.")
	if err := r.target.copyCommits(ctx, r.copying, frozen.commits)[name]; err != nil {
		return Restored{}, err
	}
	r.report(Checking, "", "Opening the topic for producers.")
	return Restored{starts.value, frozen.ends[name].value, groups}, r.target.apply(ctx, openings(r.copying), store)[name].err
}

// refuseActive finds consumers that would read the copy from its start, before their offsets are set.
// It can miss groups that the user may not list. The target refuses their offsets later.
func (t target) refuseActive(ctx context.Context, name string, groups []string) error {
	if len(groups) == 0 {
		return nil
	}
	listed, err := t.groups(ctx)
	if Temporary(err) {
		return err
	}
	restored := map[string]listedGroup{}
	for _, group := range groups {
		if g, exists := listed[group]; exists {
			restored[group] = g
		}
	}
	members := t.subscriptions(ctx, restored)
	active := slices.DeleteFunc(sortedKeys(members), func(group string) bool { return !members[group].value.uses(group, name, false) })
	if len(active) == 0 {
		return nil
	}
	return tryAgain(fmt.Errorf("running consumers would process its records again (group %s); stop them, and run this again", someOf(active)))
}

// omitGaps removes skipped offsets from the progress, because they take no time to copy.
func omitGaps(topics []logcopy.Progress) {
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			left := max(p.End-max(p.Copied, p.Start), 0) % topic.LossGap
			p.End = p.Start + (p.End-p.Start)%topic.LossGap
			p.Copied, p.Unchecked = p.End-left, p.Unchecked%topic.LossGap
		}
	}
}
