//go:build unix

package main

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

const (
	indexMiB = 400
	// indexConnections gives the bare client as many requests in flight as the index has.
	indexConnections = 64
	// oneStreamGETs covers the records and the slots. It does not depend on the number of stream objects.
	oneStreamGETs = 100
)

// indexSpeed times a whole command, with its listings and its temporary catalog, against only the GETs of the footers.
func indexSpeed(ctx context.Context, d *deployment) error {
	streams := d.scaled(10_000)
	if err := d.createObjects(ctx, streams); err != nil {
		return err
	}
	bare, err := d.bareFooters(ctx)
	if err != nil {
		return err
	}
	all, err := d.indexAll(ctx, streams)
	if err != nil {
		return err
	}
	one, err := d.read(ctx, 1, "cat", streamName(streams/2), "--no-catalog")
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("bare ranged GETs of %d objects", streams), bare.wall, "s", target{}, bare)
	d.row("streams --no-catalog", all.wall, "s", target{}, all)
	d.row("  speed compared with bare GETs", bare.wall/all.wall, "x", atLeast(0.5), nil)
	d.row("  CPU", all.cpu, "s", target{}, nil)
	d.row("cat --no-catalog of one stream", one.wall, "s", target{}, one)
	d.row("  GETs", float64(one.Reads), "GET", atMost(oneStreamGETs), nil)
	return nil
}

func indexMemory(ctx context.Context, d *deployment) error {
	streams := d.scaled(100_000)
	if err := d.createObjects(ctx, streams); err != nil {
		return err
	}
	c, err := d.indexAll(ctx, streams)
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("index of %d objects, memory", streams), c.peakMiB(), "MiB", atMost(indexMiB), c)
	return nil
}

func (d *deployment) indexAll(ctx context.Context, streams int) (*cost, error) {
	const headerLines = 1
	return d.read(ctx, headerLines+streams, "streams", "--no-catalog")
}

// bareFooters reads the end of each stream object. Its listing is not measured.
func (d *deployment) bareFooters(ctx context.Context) (*cost, error) {
	objects, err := d.streamObjects(ctx)
	if err != nil {
		return nil, err
	}
	var spans []span
	for _, o := range objects {
		spans = append(spans, span{key: o.Key, from: max(o.Size-segment.TailBytes, 0), to: o.Size - 1})
	}
	return d.measure(nil, func() error {
		_, err := readBare(ctx, d.bare, spans, indexConnections)
		return err
	})
}
