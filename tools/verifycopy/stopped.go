package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// awaitMirrorMaker waits because MirrorMaker can exit without leaving its group. If it is still
// there after the wait, checkGroupsStopped reports it.
func (v *verifier) awaitMirrorMaker(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, v.wait)
	defer cancel()
	for first := true; first || kafkaclient.Pause(waiting); first = false {
		groups, err := v.target.ListGroups(ctx)
		if err != nil || !kafkaclient.Active(groups, v.workerGroup) {
			return err
		}
		if first {
			fmt.Fprintf(v.out, "Waiting up to %s for MirrorMaker's session to end.\n", v.wait)
		}
	}
	return nil
}

func (v *verifier) checkGroupsStopped(ctx context.Context) error {
	inSource, err := v.source.ListGroups(ctx)
	if err != nil {
		return err
	}
	inTarget, err := v.target.ListGroups(ctx)
	if err != nil {
		return err
	}
	offsets, err := v.source.ReadOffsets(ctx, v.groups.matches)
	if err != nil {
		return err
	}
	if kafkaclient.Active(inTarget, v.workerGroup) {
		v.reportf("MirrorMaker: is still running; stop it")
	}
	busy := map[string]bool{}
	for _, p := range v.complete {
		before, now := v.source.offsets[p.id], offsets[p.id]
		for _, group := range slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now)) {
			if kafkaclient.Active(inSource, group) || kafkaclient.Active(inTarget, group) || before[group] != now[group] {
				busy[group] = true
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(busy)) {
		v.reportf("group %s: is still active; stop its consumers", group)
	}
	return nil
}

func (v *verifier) checkProducersStopped(ctx context.Context) error {
	topics, err := v.source.ListTopics(ctx)
	if err != nil {
		return err
	}
	for name, now := range topics {
		if before := v.source.topics[name]; v.copies(name) && (now.ID != before.ID || len(now.Leaders) != len(before.Leaders)) {
			v.reportf("%s: was created or got new partitions during the comparison; let MirrorMaker copy it", name)
		}
	}
	for _, p := range v.complete {
		var end position
		if end.Source, err = (partition{p.id, v.source}).offset(ctx, kafkaclient.Latest, kafkaclient.ReadUncommitted); err != nil {
			return err
		}
		if end.Target, err = (partition{p.id, v.target}).offset(ctx, kafkaclient.Latest, kafkaclient.ReadUncommitted); err != nil {
			return err
		}
		if end != p.end {
			v.reportf("%s: is still being written; stop its producers", p.id)
		}
	}
	return nil
}
