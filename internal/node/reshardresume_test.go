package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
)

var errStopped = errors.New("stopped")

// reshardUntil reshards, and fails with errStopped after the named step.
func reshardUntil(x *sitetest.Site, shards uint32, last string) error {
	r := &node.Reshard{Node: x.Node(nil), Drain: time.Minute, AfterStep: func(step string) error {
		if step == last {
			return errStopped
		}
		return nil
	}}
	return r.Run(x.T.Context(), node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = shards
		return top, nil
	}})
}

func TestReshardResumes(t *testing.T) {
	for _, step := range []string{"opening", "closing", "closed 0", "closed 1", "closed 2", "closed 3", "closed"} {
		t.Run(step, func(t *testing.T) {
			sitetest.Run(t, 4, func(t *testing.T, x *sitetest.Site) {
				h, stream := newEpochHistory(x), streamOf(4, 1)
				h.write(stream)
				x.Want(reshardUntil(x, 2, step), errStopped)

				var refusal *node.UsageError
				if err := reshardUntil(x, 9, ""); !errors.As(err, &refusal) || !strings.Contains(err.Error(), "--shards 2") {
					t.Errorf("another shard count: got %v, want a refusal that names the first", err)
				}
				x.Reshard(2)
				wantSecondEpochOpen(x, 4)
				h.write(stream)
				h.wantRows(stream, "1 2")
			})
		})
	}
}

func wantSecondEpochOpen(x *sitetest.Site, firstShards int) {
	x.T.Helper()
	tops := sitetest.Must(x.Cat.Topologies(x.T.Context()))(x.T)
	if len(tops) != 2 || tops[0].State != catalog.TopologyClosed || tops[1].State != catalog.TopologyOpen {
		x.T.Fatalf("got %+v, want a closed and an open epoch", tops)
	}
	closed := 0
	for _, chain := range sitetest.Must(x.Cat.Chains(x.T.Context()))(x.T) {
		if chain.Epoch == 1 && chain.Closed {
			closed++
		}
	}
	if closed != firstShards {
		x.T.Fatalf("%d of %d chains are closed", closed, firstShards)
	}
}
