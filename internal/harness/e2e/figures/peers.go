//go:build unix

package main

import (
	"context"
	"fmt"
	"slices"
)

// These scenarios compare Strandline with other stream servers, without tuning flags. They run only
// on request, because the peers must be installed first.

const (
	peerScenarios = "peer-"
	peerRounds    = 5
	peerMiB       = 400
	fewStreams    = 1000
)

// contender is one side of a comparison. want bounds its ratio to the peer.
type contender struct {
	*streamServer
	want target
}

// compareRates runs a load on the peer and on each of ours in alternating rounds, and reports the medians.
// It returns the median round of each, beginning with the peer.
func (d *deployment) compareRates(ctx context.Context, work string, load peerLoad, peer *streamServer, ours ...contender) ([]round, error) {
	all := append([]contender{{streamServer: peer}}, ours...)
	rounds, err := alternate(ctx, load, all)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", work, err)
	}
	middle := make([]round, len(all))
	for i, c := range all {
		middle[i] = medianRound(rounds[i], round.rate)
		d.row(fmt.Sprintf("%s: %s", work, c.name), middle[i].rate(), "rows/s", target{}, middle[i].cost)
		if i > 0 {
			d.row("  compared with "+peer.name, middle[i].rate()/middle[0].rate(), "x", c.want, nil)
		}
	}
	return middle, nil
}

// alternate returns each contender's rounds. It changes their order each time, because a shared
// host's speed drifts.
func alternate(ctx context.Context, load peerLoad, all []contender) ([][]round, error) {
	for _, c := range all {
		if err := c.fill(ctx, load); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	rounds := make([][]round, len(all))
	for n := range peerRounds * len(all) {
		i := n % len(all)
		if backwards := n/len(all)%2 == 1; backwards {
			i = len(all) - 1 - i
		}
		r, err := all[i].run(ctx, load)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", all[i].name, err)
		}
		rounds[i] = append(rounds[i], r)
	}
	for _, c := range all {
		if err := c.verify(ctx, load); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return rounds, nil
}

func medianRound(rounds []round, by func(round) float64) round {
	values := make([]float64, len(rounds))
	for i, r := range rounds {
		values[i] = by(r)
	}
	return rounds[slices.Index(values, median(values))]
}

// threeWays is a peer, Strandline as one process on one disk, and a writer that mirrors to PostgreSQL.
type threeWays struct {
	*durable
	peer, up, mirrored *streamServer
}

func against(start func(*deployment, context.Context) (*streamServer, error), work func(context.Context, threeWays) error) func(context.Context, *deployment) error {
	return onDisk(nil, func(ctx context.Context, d *durable) (err error) {
		t := threeWays{durable: d}
		if t.mirrored, err = d.startMirrored(ctx); err != nil {
			return err
		}
		if t.up, err = d.startUp(ctx); err != nil {
			return err
		}
		if t.peer, err = start(d.deployment, ctx); err != nil {
			return err
		}
		if err := work(ctx, t); err != nil {
			return err
		}
		d.row("most memory of Strandline", float64(max(highWater(t.up.pid), highWater(t.mirrored.pid)))/(1<<20), "MiB", atMost(peerMiB), nil)
		return nil
	})
}

func (t threeWays) compare(ctx context.Context, work string, load peerLoad, up, mirrored target) error {
	_, err := t.compareRates(ctx, work, load, t.peer, contender{t.up, up}, contender{t.mirrored, mirrored})
	return err
}

// clientAppends gives Strandline one Go client for all callers, and Redis a connection for each.
func clientAppends(ctx context.Context, t threeWays) error {
	for _, streams := range []int{fewStreams, 50_000} {
		load := peerLoad{work: viaClient, streams: streams, callers: 256, batch: 1}
		if err := t.compare(ctx, fmt.Sprintf("Go client, %d streams", streams), load, atLeast(2), atLeast(1.2)); err != nil {
			return err
		}
	}
	return nil
}

func httpAppends(ctx context.Context, t threeWays) error {
	for _, c := range []struct {
		connections  int
		up, mirrored float64
	}{{1, 0.9, 0.4}, {16, 0.8, 0.45}, {256, 1, 0.7}} {
		load := peerLoad{work: viaSocket, streams: fewStreams, callers: c.connections, batch: 1}
		if err := t.compare(ctx, fmt.Sprintf("one row, %d connections", c.connections), load, atLeast(c.up), atLeast(c.mirrored)); err != nil {
			return err
		}
	}
	return t.compare(ctx, "batches of 100", peerLoad{work: viaSocket, streams: fewStreams, callers: 16, batch: 100}, target{}, atLeast(0.6))
}

func streamReads(ctx context.Context, t threeWays) error {
	return t.compare(ctx, "read one stream of 500", peerLoad{work: reading, streams: 500, callers: 4, batch: 10}, atLeast(0.5), atLeast(0.5))
}

func busyFollower(ctx context.Context, t threeWays) error {
	all := []contender{{streamServer: t.peer}, {streamServer: t.up}, {streamServer: t.mirrored}}
	rounds, err := alternate(ctx, peerLoad{work: following, streams: 1, callers: 1, batch: 1}, all)
	if err != nil {
		return err
	}
	middle := make([]round, len(all))
	for i, c := range all {
		middle[i] = medianRound(rounds[i], func(r round) float64 { return r.sinceSent })
		t.row("append to follower, p50: "+c.name, 1000*middle[i].sinceSent, "ms", target{}, middle[i].cost)
	}
	t.row("  up, compared with "+t.peer.name, middle[1].sinceSent/middle[0].sinceSent, "x", atMost(2), nil)
	t.row("  mirrored, after the acknowledgement", 1000*middle[2].sinceAcked, "ms", atMost(0.3), nil)
	return nil
}

// manyShards compares 64 shards with the scenario's.
func manyShards(ctx context.Context, few *durable) error {
	baseline, err := few.startMirrored(ctx)
	if err != nil {
		return err
	}
	baseline.name = fmt.Sprint(few.shards, " shards")
	return few.deploy(ctx, 64, onDisk(nil, func(ctx context.Context, many *durable) error {
		ours, err := many.startMirrored(ctx)
		if err != nil {
			return err
		}
		ours.name = "64 shards"
		load := peerLoad{work: viaSocket, streams: fewStreams, callers: 256, batch: 1}
		_, err = few.compareRates(ctx, "mirrored, 256 connections", load, baseline, contender{ours, atLeast(0.85)})
		return err
	}))
}

// sharedAppendsBesideS2 gives s2-lite a deployment of its own, so that its requests are counted apart.
func sharedAppendsBesideS2(ctx context.Context, d *durable) error {
	ours, err := d.startShared(ctx)
	if err != nil {
		return err
	}
	return d.deploy(ctx, 1, func(ctx context.Context, other *deployment) error {
		peer, err := other.startS2Lite(ctx)
		if err != nil {
			return err
		}
		for _, c := range []struct {
			connections int
			least       float64
		}{{1, 1}, {16, 1.3}, {256, 1.3}} {
			load := peerLoad{work: viaSocket, streams: fewStreams, callers: c.connections, batch: 1}
			middle, err := d.compareRates(ctx, fmt.Sprintf("one row, %d connections", c.connections), load, peer, contender{ours, atLeast(c.least)})
			if err != nil {
				return err
			}
			d.row("  PUTs per row, likewise", middle[1].putsPerRow()/middle[0].putsPerRow(), "x", atMost(1), nil)
		}
		return nil
	})
}
