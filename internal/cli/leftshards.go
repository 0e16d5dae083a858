package cli

import (
	"context"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// leftEvery is how often a writer looks again, besides whenever it is asked: the lock of each
// other directory, and the log of those that nobody serves.
const leftEvery = 5 * time.Minute

// left are the shards that this disk has rows of and this process has not.
func (s *service) left(ctx context.Context, top catalog.Topology, w *localtier.Writer) ([]node.LeftShard, error) {
	automatic := w.Assignment().Members > 0
	left, err := node.LeftShards(ctx, s.tier.Node, top, w.Status(), automatic)
	if err == nil {
		s.lastLeft.Store(&left)
	}
	return left, err
}

// watchLeft keeps the metric true until ctx ends.
func (s *service) watchLeft(ctx context.Context) error {
	poll := wakeup.Poll{
		Every:   leftEvery,
		Logger:  s.log,
		Warning: "cannot check this disk for rows of other shards",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		now := s.writer.Epoch()
		_, err := s.left(ctx, now.Topology, now.Writer)
		return err
	})
	return nil
}

// leftBehind is what was found last.
func (s *service) leftBehind() (shards int, rows uint64) {
	left := s.lastLeft.Load()
	if left == nil {
		return 0, 0
	}
	for _, l := range *left {
		rows += l.Rows
	}
	return len(*left), rows
}

// nextForLeft is what an operator does about it.
const nextForLeft = "start a writer with this --dir and with --shards that include the shard; if another writer now owns it, the rows are " +
	"quarantined for strandline salvage. Do not delete the directory"

// sayLeft tells the log, a line a shard.
func sayLeft(log *slog.Logger, left []node.LeftShard, err error) {
	if err != nil {
		log.Warn("cannot check this disk for rows of other shards", "error", err)
	}
	for _, l := range left {
		args := []any{"epoch", l.Epoch, "shard", l.Shard, "rows", l.Rows, "dir", l.Dir}
		if l.Error != "" {
			args = append(args, "error", l.Error)
		}
		log.Error("this disk has unpublished rows of a shard that this process does not own", append(args, "next", nextForLeft)...)
	}
}
