package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	// A refresh looks for new topics, partitions and configs. With many topics it is slow, so it runs less often.
	minRefreshTicks, maxRefreshTicks = 5, 60
	refreshPauseFactor               = 20
	// raceAttempts outlasts the age of a writer's metadata.
	raceAttempts = 4
)

// Follow copies topics and follows their changes, until the context ends or no named topic is left.
func Follow(ctx context.Context, o Options) error {
	r := newRun(o)
	defer r.close()
	if err := r.follow(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	if r.copier != nil {
		for name, err := range r.copyErrors() { // since the last refresh
			if err != nil && !endedElsewhere(err) {
				r.fail(name, err)
			}
		}
	}
	if len(r.copying) > 0 {
		r.report(Done, "", "Stopped. Any topic that is not yet finished or abandoned still refuses producers. To continue its import, run the same command.")
	}
	return r.outcome("could not be imported")
}

func (r *run) follow(ctx context.Context) (err error) {
	if err := r.open(ctx); err != nil {
		return err
	}
	if r.copier, err = logcopy.Open(r.Source.Options(), r.Target.Options()); err != nil {
		return err
	}
	defer r.saveCheckpoints(ctx)
	if err := r.refresh(ctx); err != nil {
		return err
	}
	if err := r.copyACLs(ctx); err != nil {
		return err
	}
	defer r.reportProgress(ctx, caughtUpText)()
	for took := time.Duration(0); r.hasWork(); {
		if err := wakeup.Wait(ctx, min(max(refreshPauseFactor*took, minRefreshTicks*r.Tick), maxRefreshTicks*r.Tick)); err != nil {
			return err
		}
		began := time.Now()
		if err := r.refresh(ctx); err != nil && ctx.Err() == nil {
			r.report(Warning, "", "retrying: "+err.Error())
		}
		took = time.Since(began)
		if r.checkpointsAreDue() {
			r.saveCheckpoints(ctx)
		}
	}
	return nil
}

func caughtUpText(failed []string) string {
	if len(failed) == 0 {
		return "Caught up, and following the source. To switch, stop the topics' producers and consumers, then run this command with --finish."
	}
	return failedText(failed) + " Keep the failed topics' producers and consumers running on the source, fix the errors above, and restart the import." +
		" Caught up with the other topics only; to switch just those, name them with --finish."
}

func (r *run) hasWork() bool {
	if len(r.Topics) > 0 {
		return slices.ContainsFunc(r.Topics, func(name string) bool { return !r.stopped(name) })
	}
	if len(r.copying) == 0 {
		r.report(Warning, "", "no topic is being copied; waiting for new ones (Ctrl-C stops). If you expected some, check that --from and --to are not swapped, and that the source's user may read the topics.")
	}
	return true
}

// refresh keeps copying a topic whose changes it cannot follow for now. Finish insists on them.
func (r *run) refresh(ctx context.Context) error {
	if err := r.failAll(ctx, r.copyErrors()); err != nil {
		return err
	}
	found, err := r.reconcile(ctx)
	if err != nil {
		return err
	}
	var unstarted []string
	for _, name := range sortedKeys(found) {
		if r.copying[name] == nil && found[name] != nil {
			unstarted = append(unstarted, name)
		}
		canContinue := r.copying[name] != nil && !errors.Is(found[name], errConflict)
		if canContinue || Temporary(found[name]) {
			r.report(Warning, name, "retrying: "+found[name].Error())
			delete(found, name)
		}
	}
	r.failures.setUnstarted(unstarted)
	return r.failAll(ctx, found)
}

func (r *run) copyErrors() problems {
	found := problems{}
	for _, p := range r.copier.Progress() {
		found[p.Topic] = p.Err
	}
	return found
}

func endedElsewhere(err error) bool {
	return errors.Is(err, logcopy.ErrNotCopying) || errors.Is(err, logcopy.ErrTargetDeleted)
}

// reconcile gives the target the selected topics with their partitions and configs, and starts to copy them.
func (r *run) reconcile(ctx context.Context) (problems, error) {
	names, err := r.selection(ctx)
	if err != nil {
		return nil, err
	}
	found := problems{}
	for attempt := 1; ; attempt++ {
		p := r.plan(ctx, names)
		r.execute(ctx, p)
		maps.Copy(found, p.problems)
		names = slices.DeleteFunc(names, func(name string) bool { return !mayBeRace(found[name]) })
		if len(names) == 0 || attempt == raceAttempts {
			return found, context.Cause(ctx)
		}
		maps.DeleteFunc(found, func(_ string, err error) bool { return mayBeRace(err) })
		if err := wakeup.Wait(ctx, r.Tick); err != nil {
			return nil, err
		}
	}
}

func (r *run) execute(ctx context.Context, p plan) {
	r.warnOfOverrides(p)
	edited := r.target.apply(ctx, p.edits(), store)
	for name, now := range r.target.states(ctx, sortedKeys(edited)) {
		t, err := p.topics[name], cmp.Or(edited[name].err, now.err)
		if err == nil && now.value.Source != t.sourceID {
			err = errStale
		}
		t.state.State = now.value.State
		p.exclude(name, err)
	}
	for name, grown := range r.target.grow(ctx, p.topics, store) {
		p.exclude(name, grown.err)
	}
	for _, name := range sortedKeys(p.topics) {
		r.startCopying(p.topics[name])
	}
}

func (r *run) startCopying(t *topicPair) {
	partitions := printable.Count(int(t.source.partitions), "partition")
	if r.copying[t.name] == nil {
		r.report(Copying, t.name, "copying "+partitions)
		r.checkpoints.noteStored(t.name, t.state.checkpoint)
	}
	var changes []string
	if t.lacksPartitions() {
		changes = append(changes, partitions)
	}
	for _, s := range t.changes {
		changes = append(changes, s.String())
	}
	if t.state.exists && len(changes) > 0 {
		r.report(Changed, t.name, fmt.Sprintf("changed to match the source: %s", strings.Join(changes, ", ")))
	}
	r.copying[t.name] = t
	spec := t.copySpec(r.defaults)
	spec.SourceName = r.source.alias.inCluster(t.name)
	r.copier.Add(spec)
}

// copySpec allows for what either cluster removes, because overrides can make their configs differ.
func (t *topicPair) copySpec(defaults configs) logcopy.Topic {
	source, tombstones := t.source.configs, t.wanted
	if _, listed := t.wanted[topic.DeleteRetentionConfig]; !listed {
		tombstones = defaults
	}
	return logcopy.Topic{
		Name: t.name, Partitions: t.source.partitions, SourceID: t.source.id, State: t.state.State, Purged: t.purged(),
		Checkpoint:      t.state.checkpoint,
		Compacted:       source.compacts() || t.wanted.compacts(),
		Expires:         source.expires() || t.wanted.expires(),
		DeleteRetention: min(source.deleteRetention(), tombstones.deleteRetention()),
	}
}
