//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
)

// replayBesideProducer repeats a replay at full speed while the keyed load goes to another topic.
// A failed send is an error, and so is a shard that its writer loses.
func (t *trial) replayBesideProducer(ctx context.Context, perPartition []int64) (err error) {
	const seconds, members = 15, 10
	if !t.setup.ours() {
		return nil
	}
	live := *t
	live.topic += "-live"
	if _, err := live.java(ctx, javaJob{Operation: opCreate}); err != nil {
		return err
	}
	if err := live.sendToEach(ctx); err != nil {
		return err
	}
	cat, err := postgres.Open(ctx, postgres.Options{DSN: t.site.catalog})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cat.Close()) }()
	before, err := cat.Chains(ctx)
	if err != nil {
		return err
	}
	var sent atomic.Bool
	var replays errgroup.Group
	replays.Go(func() (err error) {
		for err == nil && !sent.Load() {
			_, err = t.replay(ctx, perPartition, members)
		}
		return err
	})
	acked, err := live.sendPaced(ctx, keyedRate, seconds*keyedRate)
	sent.Store(true)
	if err := errors.Join(err, replays.Wait()); err != nil {
		return err
	}
	t.report(figure{name: "acknowledgement during replays, p99, ms"}, p99(acked))
	after, err := cat.Chains(ctx)
	if err == nil && !slices.EqualFunc(before, after, func(a, b catalog.ChainRow) bool { return a.Term == b.Term }) {
		return fmt.Errorf("a writer lost a shard during the replays of %s", t.topic)
	}
	return err
}
