package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// stallTicks is how long a topic that only gets errors may keep the others from opening.
const stallTicks = 120

// Finish copies the rest of each topic that is idle in the source, verifies it, copies its groups'
// offsets, and opens it for writing. Only the opening is final, so a rerun completes an interrupted one.
func Finish(ctx context.Context, o Options) error {
	r := newRun(o)
	defer r.close()
	err := r.finish(ctx)
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted before completion; run the same command again")
	}
	if err != nil {
		return err
	}
	for _, name := range r.Topics {
		if r.finished[name] == nil && r.failed[name] == nil {
			r.fail(name, errors.New("it cannot be finished, because its import was abandoned or deleted"))
		}
	}
	if len(r.failed) > 0 {
		return r.outcome("could not be finished")
	}
	if len(r.finished) == 0 {
		return errors.New("the source has no topic to finish; check --from, and that its user may describe the topics")
	}
	r.report(Done, "", fmt.Sprintf("Finished %s. Start the producers and consumers on Strandline.", printable.Count(len(r.finished), "topic")))
	return nil
}

func (r *run) finish(ctx context.Context) (err error) {
	if err := r.open(ctx); err != nil {
		return err
	}
	if r.copier, err = logcopy.Open(r.Source.Options(), r.Target.Options()); err != nil {
		return err
	}
	if err := r.reconcileOrFail(ctx); err != nil {
		return err
	}
	earlier := maps.Clone(r.finished)
	if len(r.copying) > 0 {
		err = r.switchOver(ctx)
	} else {
		err = r.copyACLs(ctx)
	}
	if err != nil || len(earlier) == 0 {
		return err
	}
	r.report(Checking, "", "Checking that the topics that were finished earlier have not grown in the source.")
	found := r.checkNotGrown(ctx, earlier)
	// An interrupted run may have opened a topic in the catalog only. The repeat saves that in the bucket.
	for name, repeated := range r.target.apply(ctx, openings(earlier), store) {
		found[name] = cmp.Or(found[name], repeated.err)
	}
	return r.failAll(ctx, found)
}

func (r *run) reconcileOrFail(ctx context.Context) error {
	found, err := r.reconcile(ctx)
	if err != nil {
		return err
	}
	return r.failAll(ctx, found)
}

// switchOver passes the topics through its steps together. A topic that fails a step skips the later ones.
func (r *run) switchOver(ctx context.Context) error {
	var idle snapshot
	verified := map[string]int64{}
	steps := []func() (problems, error){
		func() (found problems, err error) {
			idle, found, err = r.observe(ctx, r.copying, quick)
			return found, err
		},
		func() (problems, error) { return nil, r.copyACLs(ctx) },
		func() (problems, error) {
			found := r.copyRest(ctx, idle, verified)
			if r.comparedMuch() {
				r.saveCheckpoints(ctx)
			}
			return found, nil
		},
		func() (problems, error) { return r.reconcile(ctx) }, // the copy may have taken long
		func() (problems, error) { return r.checkBounds(ctx, idle), nil },
		func() (problems, error) {
			r.report(Checking, "", "Copying the groups' offsets.")
			return r.target.copyCommits(ctx, r.copying, idle.commits), nil
		},
		func() (problems, error) {
			r.report(Checking, "", "Checking that the source has not changed.")
			return r.checkIdleSince(ctx, r.copying, idle, thorough)
		},
	}
	for _, step := range steps {
		found, err := step()
		if err != nil {
			return fmt.Errorf("no topic was opened: %w", err)
		}
		if err := r.failAll(ctx, found); err != nil || len(r.copying) == 0 {
			return err
		}
	}
	r.openTopics(ctx, idle, verified)
	return context.Cause(ctx)
}

// copyRest copies and verifies up to the snapshot's ends, and counts the verified records.
func (r *run) copyRest(ctx context.Context, idle snapshot, verified map[string]int64) problems {
	r.report(Checking, "", "Copying the rest and verifying it.")
	defer r.reportProgress(ctx, nil)()
	var mu sync.Mutex
	var copying, watching sync.WaitGroup
	found, cancels := problems{}, map[string]context.CancelCauseFunc{}
	ctx, stop := context.WithCancel(ctx)
	for name := range r.copying {
		ctx, cancel := context.WithCancelCause(ctx)
		cancels[name] = cancel
		copying.Go(func() {
			records, err := r.copier.Finish(ctx, name, idle.ends[name].value)
			if errors.Is(err, logcopy.ErrSourceGrew) {
				err = tryAgain(err)
			} else if err != nil {
				err = cmp.Or(context.Cause(ctx), err)
			}
			mu.Lock()
			defer mu.Unlock()
			verified[name], found[name] = records, err
		})
	}
	watching.Go(func() { r.cancelStalled(ctx, cancels) })
	copying.Wait()
	stop()
	watching.Wait()
	return found
}

func (r *run) cancelStalled(ctx context.Context, cancels map[string]context.CancelCauseFunc) {
	type position struct{ left, checkFetches int64 }
	ticks, last := map[string]int{}, map[string]position{}
	wakeup.Poll{Every: r.Tick}.Repeat(ctx, func() {
		for _, p := range r.copier.Progress() {
			now := position{p.Left(), p.CheckFetches}
			if p.Retrying == nil || now != last[p.Topic] {
				ticks[p.Topic], last[p.Topic] = 0, now
			} else if ticks[p.Topic]++; ticks[p.Topic] == stallTicks {
				cancels[p.Topic](tryAgain(fmt.Errorf("its copy made no progress for %s: %w; run this again", stallTicks*r.Tick, p.Retrying)))
			}
		}
	})
}

// checkBounds compares the target's ends with the source's, and warns of records that only the target has deleted.
func (r *run) checkBounds(ctx context.Context, idle snapshot) problems {
	ends := r.target.offsets(ctx, r.copying, highWatermark)
	starts, sourceStarts := r.target.offsets(ctx, r.copying, logStart), r.source.offsets(ctx, r.copying, logStart)
	found, groups := problems{}, sortedKeys(idle.commits)
	for _, name := range sortedKeys(r.copying) {
		if found[name] = cmp.Or(ends[name].err, starts[name].err, sourceStarts[name].err); found[name] != nil {
			continue
		}
		if !slices.Equal(ends[name].value, idle.ends[name].value) {
			found[name] = tryAgain(errors.New("it was created or has grown since the check began; stop its producers, and run this again"))
			continue
		}
		for _, group := range groups {
			if missed := missedRecords(idle.commits[group][name], sourceStarts[name].value, starts[name].value); missed != nil {
				r.report(Warning, name, fmt.Sprintf("retention or a delete request in the target has removed records that group %s has not read (%s); only the source still has them, and the group will follow its auto.offset.reset",
					group, someOf(missed)))
			}
		}
	}
	return found
}

func missedRecords(commits []commit, sourceStarts, targetStarts []int64) (ranges []string) {
	for _, c := range commits {
		if next, start := max(c.offset, sourceStarts[c.partition]), targetStarts[c.partition]; next < start {
			ranges = append(ranges, fmt.Sprintf("%s of partition %d", logcopy.OffsetsText(next, start-1), c.partition))
		}
	}
	return ranges
}

func openings(topics topicSet) map[string]edit {
	edits := map[string]edit{}
	for name, t := range topics {
		edits[name] = edit{state: importwire.State{Phase: importwire.Finished, Source: t.sourceID}}
	}
	return edits
}

func (r *run) openTopics(ctx context.Context, idle snapshot, verified map[string]int64) {
	coverage := map[string]logcopy.Coverage{}
	for _, p := range r.copier.Progress() {
		coverage[p.Topic] = p.Coverage
	}
	opened := r.target.apply(ctx, openings(r.copying), store)
	for _, name := range sortedKeys(opened) {
		if err := opened[name].err; err != nil {
			r.fail(name, fmt.Errorf("%w; run this again before you start its clients in either cluster", err))
			continue
		}
		r.warnOfUncompared(name, coverage[name].DeletedInTarget, removedFromTarget)
		r.finished[name] = r.copying[name]
		r.drop(name, Finished, fmt.Sprintf("finished and open for writing; verified %s, and copied the offsets of %s. %s",
			printable.Count(verified[name], "record"), printable.Count(len(groupsOf(name, idle.commits)), "group"), coverageText(coverage[name])))
	}
}

func coverageText(c logcopy.Coverage) string {
	compared := printable.Count(c.Compared, "offset")
	if c.CheckedEarlier == 0 && c.DeletedInTarget == 0 {
		return fmt.Sprintf("Compared the whole topic (%s) with the source.", compared)
	}
	text := fmt.Sprintf("Compared %s with the source.", compared)
	if c.CheckedEarlier > 0 {
		text = fmt.Sprintf("The copy has %s in all. The verified records are only those of the last %s; the import had already copied the %s and checked any holes there. To compare every record, use --verify.",
			printable.Count(c.Compared+c.CheckedEarlier, "offset"), compared, printable.Count(c.CheckedEarlier, "earlier offset"))
	}
	if c.DeletedInTarget > 0 {
		text += fmt.Sprintf(" The target has deleted %s that the source still has.", printable.Count(c.DeletedInTarget, "offset"))
	}
	return text
}

// comparedMuch reports whether a checkpoint is worth its delay, in case a later step fails.
func (r *run) comparedMuch() bool {
	const much = 1_000_000 // offsets
	var compared int64
	for _, p := range r.copier.Progress() {
		compared += p.Coverage.Compared
	}
	return compared >= much
}

// groupsOf returns the groups that have offsets in a topic.
func groupsOf(topic string, commits map[string]groupCommits) []string {
	groups := []string{}
	for group, topics := range commits {
		if len(topics[topic]) > 0 {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return groups
}
