package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// LeftShard is a shard that a writer's disk has rows of which the shared tier has not, and
// that nobody serves from there: acknowledged by a process that had other shards.
type LeftShard struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	Rows  uint64        `json:"rows"` // beyond those that are absorbed; 0: it could not be told
	Dir   string        `json:"dir"`
	Error string        `json:"error,omitempty"`
}

// LeftShards looks below --dir at the shards of the open epoch that this process has not; those
// of ended epochs are set aside by the writer. It changes nothing there.
func LeftShards(ctx context.Context, n *Node, top catalog.Topology, own []localtier.ShardStatus, automatic bool) ([]LeftShard, error) {
	mine := map[segment.Shard]bool{}
	for _, st := range own {
		mine[st.Chain.Shard] = true
	}
	var left []LeftShard
	for shard := segment.Shard(0); uint32(shard) < top.Shards; shard++ {
		chain := segment.Chain{Epoch: top.Epoch, Shard: shard}
		dir := filepath.Join(n.Dir, WriterDir, chain.String())
		if _, err := os.Stat(dir); mine[shard] || errors.Is(err, fs.ErrNotExist) || servedByAnother(dir) {
			continue
		}
		row, err := n.Catalog.Chain(ctx, chain)
		if err != nil {
			return left, fmt.Errorf("the chain of %s: %w", dir, err)
		}
		switch log, err := localtier.OpenReadOnly(ctx, dir); {
		case err != nil:
			left = append(left, LeftShard{Epoch: top.Epoch, Shard: shard, Dir: dir, Error: err.Error()})
		case automatic && log.Provisional():
			// The writer is about to resume or check the directory, and then reports any rows to salvage.
		default:
			if next, absorbed := log.State().DurableNext, max(row.NextSeq, 1); next > absorbed {
				left = append(left, LeftShard{Epoch: top.Epoch, Shard: shard, Rows: uint64(next - absorbed), Dir: dir})
			}
		}
	}
	return left, nil
}

// servedByAnother says whether a process has the lock of a shard's directory: it publishes
// what is there. Where that cannot be told, nobody is known to, and it is better said twice.
func servedByAnother(dir string) bool {
	held, err := wal.Held(filepath.Join(dir, segment.LockFile))
	return held && err == nil
}
