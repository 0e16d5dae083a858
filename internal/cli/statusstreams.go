package cli

import (
	"context"
	"io"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

// Only a listing finds the streams that have no uploaded row. These limits keep it cheap.
const (
	mostListedStreams = 1000
	mostListedRows    = 10_000
	listingTime       = 2 * time.Second
)

// countNewStreams adds the streams without an uploaded row to a small deployment's verdict.
// If it cannot, the verdict says that its count lacks them.
func (a *diagnoseCommands) countNewStreams(ctx context.Context, tg target, report *health.Report) {
	pending, _ := report.RowsToUpload()
	isSmall := report.Streams <= mostListedStreams && pending <= mostListedRows
	if pending == 0 || !isSmall || len(report.Problems) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listingTime)
	defer cancel()
	quiet := &app{streams: streams{err: io.Discard}, logLevel: a.logLevel} // status has printed any warning
	var count int64
	err := quiet.withReader(ctx, tg, node.ModeRead, func(c *client.Client) error {
		for s, err := range c.ListStreams(ctx, client.ListOptions{}) {
			if err != nil {
				return err
			}
			if !s.Deleted {
				count++
			}
		}
		return nil
	})
	if err == nil {
		report.ListedStreams = count
	}
}
