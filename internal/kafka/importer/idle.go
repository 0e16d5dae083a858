package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// idleTicks is how long the source must stay unchanged before the rest is copied.
const idleTicks = 3

// snapshot is the source's topics and groups at one time.
type snapshot struct {
	layouts      results[layout]
	ends, stable results[[]int64]
	commits      map[string]groupCommits // only groups with offsets in the topics
	members      results[subscription]
	transactions map[string][]string // the IDs of open ones by topic, as far as the user may see them
}

// snapshot fails if any group is unreadable, because that group could use any topic.
func (r *run) snapshot(ctx context.Context, topics topicSet, how thoroughness) (s snapshot, _ error) {
	if len(topics) == 0 {
		return s, nil
	}
	groups, err := r.source.groups(ctx)
	if err != nil {
		return s, err
	}
	s.members = r.source.subscriptions(ctx, groups)
	if err := firstGroupError(s.members); err != nil {
		return s, err
	}
	if s.commits, err = r.sourceCommits(ctx, groups, topics, how); err != nil {
		return s, err
	}
	s.transactions = r.source.openTransactions(ctx)
	// The offsets are read last, to leave the least time between them and the opening of a topic.
	s.layouts = r.source.layouts(ctx, sortedKeys(topics))
	s.ends = r.source.offsets(ctx, topics, highWatermark)
	s.stable = r.source.offsets(ctx, topics, lastStable)
	return s, nil
}

func (r *run) sourceCommits(ctx context.Context, groups map[string]listedGroup, topics topicSet, how thoroughness) (map[string]groupCommits, error) {
	r.warnOfGroupTypes(groups)
	names := slices.DeleteFunc(sortedKeys(groups), func(name string) bool { return groups[name].kind == shareGroup })
	read, commits := r.source.commits(ctx, names, topics, how), map[string]groupCommits{}
	for name, got := range read {
		if len(got.value) > 0 {
			commits[name] = got.value
		}
	}
	return commits, firstGroupError(read)
}

func firstGroupError[T any](groups results[T]) error {
	for _, name := range sortedKeys(groups) {
		if err := groups[name].err; err != nil {
			return fmt.Errorf("group %s cannot be checked: %w", name, err)
		}
	}
	return nil
}

// openTransactions may be incomplete. It provides names, while the last stable offsets reveal every open record.
func (c *cluster) openTransactions(ctx context.Context) map[string][]string {
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters = []string{"Ongoing"}
	listed, _ := list.RequestWith(ctx, c.Client)
	if listed == nil || len(listed.TransactionStates) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	for _, t := range listed.TransactionStates {
		req.TransactionalIDs = append(req.TransactionalIDs, t.TransactionalID)
	}
	byTopic := map[string][]string{}
	if resp, _ := req.RequestWith(ctx, c.Client); resp != nil {
		for _, state := range resp.TransactionStates {
			for _, t := range state.Topics {
				byTopic[t.Topic] = append(byTopic[t.Topic], state.TransactionalID)
			}
		}
	}
	return byTopic
}

// observe finds the topics that are in use in the source during a few seconds.
func (r *run) observe(ctx context.Context, topics topicSet, how thoroughness) (snapshot, problems, error) {
	first, err := r.snapshot(ctx, topics, quick)
	if err != nil {
		return first, nil, err
	}
	r.report(Checking, "", fmt.Sprintf("Checking for %s that the source is idle.", idleTicks*r.Tick))
	if err := wakeup.Wait(ctx, idleTicks*r.Tick); err != nil {
		return first, nil, err
	}
	found, err := r.checkIdleSince(ctx, topics, first, how)
	return first, found, err
}

func (r *run) checkIdleSince(ctx context.Context, topics topicSet, before snapshot, how thoroughness) (problems, error) {
	now, err := r.snapshot(ctx, topics, how)
	if err != nil {
		return nil, err
	}
	found := problems{}
	for name, t := range topics {
		found[name] = checkIdle(t, before, now)
	}
	return found, nil
}

// checkIdle gives all reasons at once, so that one attempt shows everything that has to stop.
func checkIdle(t *topicPair, before, now snapshot) error {
	if err := cmp.Or(now.layouts[t.name].err, before.ends[t.name].err, now.ends[t.name].err, now.stable[t.name].err); err != nil {
		return err
	}
	current := now.layouts[t.name].value
	if current.id != t.source.id || int(current.partitions) != len(before.ends[t.name].value) {
		return tryAgain(errors.New("it was created or got new partitions in the source meanwhile; run this again"))
	}
	reasons := slices.Concat(producerActivity(t.name, before, now), groupActivity(t.name, before, now))
	if len(reasons) == 0 {
		return nil
	}
	return tryAgain(errors.New("it is still in use in the source. " + strings.Join(reasons, " ")))
}

func producerActivity(topic string, before, now snapshot) (reasons []string) {
	var grown, open []string
	for p, was := range before.ends[topic].value {
		end, stable := now.ends[topic].value[p], now.stable[topic].value[p]
		if end != was || stable > end {
			grown = append(grown, fmt.Sprint(p))
		}
		if stable < end {
			open = append(open, fmt.Sprintf("partition %d from offset %d", p, stable))
		}
	}
	if len(grown) > 0 {
		reasons = append(reasons, fmt.Sprintf("It is still growing (partition %s); stop its producers.", someOf(grown)))
	}
	if open = slices.Concat(now.transactions[topic], open); len(open) > 0 {
		reasons = append(reasons, fmt.Sprintf("It has an open transaction (%s); commit or abort that, or wait for its timeout.", someOf(open)))
	}
	return reasons
}

func groupActivity(topic string, before, now snapshot) (reasons []string) {
	active, pending, moved := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for group, members := range now.members {
		if members.value.uses(group, topic, len(now.commits[group][topic]) > 0) {
			active[group] = true
		}
	}
	for _, groups := range []map[string]groupCommits{before.commits, now.commits} {
		for group := range groups {
			switch commits := now.commits[group][topic]; {
			case active[group]:
			case slices.ContainsFunc(commits, func(c commit) bool { return c.pending }):
				pending[group] = true
			case !slices.Equal(commits, before.commits[group][topic]):
				moved[group] = true
			}
		}
	}
	add := func(groups map[string]bool, problem, advice string) {
		if len(groups) > 0 {
			reasons = append(reasons, fmt.Sprintf("%s (%s); %s.", problem, someOf(sortedKeys(groups)), advice))
		}
	}
	add(active, "It has an active group", "stop the consumers, and wait until their sessions end (45 seconds by default)")
	add(pending, "A group has offsets in an open transaction", "commit or abort that, or wait for its timeout")
	add(moved, "A group's offsets are still changing", "stop the consumers")
	return reasons
}
