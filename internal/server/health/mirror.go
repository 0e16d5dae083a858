package health

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// mirrorOverdue leaves time for the upload, whatever the segment age.
	mirrorOverdue = mirrortable.MaxSealDelay + time.Minute
	// These bound what one status spends on finding out why a takeover has not finished.
	mirrorVerifyBytes = 128 << 20
	mirrorVerifyTime  = 3 * time.Second
)

// Mirror describes ack=mirrored.
type Mirror struct {
	Enabled  bool `json:"enabled"`
	Draining bool `json:"draining,omitempty"`
	// NoStandby is not a problem, because some services replicate the disk instead.
	NoStandby bool `json:"no_synchronous_standby,omitempty"`
	// Shards are those with mirrored rows that are not yet published.
	Shards []MirroredShard `json:"shards"`
	// HeldKeys counts the keys of rows that a rebuild could not publish.
	HeldKeys int `json:"held_keys,omitempty"`
}

// MirroredShard sums up a shard's unpublished rows in the catalog.
type MirroredShard struct {
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Rows   uint64        `json:"rows"`
	Oldest time.Time     `json:"oldest"`
	// Damage is why a takeover cannot publish them.
	Damage string `json:"damage,omitempty"`
}

// readMirror returns nil if there is nothing to say. rows were read before the call.
func readMirror(ctx context.Context, n *node.Node, rows []catalog.ChainRow) (*Mirror, error) {
	held, _, err := mirror.HeldKeys(ctx, n.Catalog)
	if err != nil {
		return nil, err
	}
	var status mirrortable.Status
	table := n.Catalog.Mirror()
	if table.Known() == mirrortable.Enabled {
		status, err = table.Status(ctx)
	}
	if err != nil || !status.Enabled && len(held) == 0 {
		return nil, err
	}
	out := &Mirror{Enabled: status.Enabled, Draining: status.Draining, NoStandby: status.NoStandby, Shards: []MirroredShard{}, HeldKeys: len(held)}
	ctx, cancel := context.WithTimeout(ctx, mirrorVerifyTime)
	defer cancel()
	keys, budget := mirror.NewKeyring(n.Classes), int64(mirrorVerifyBytes)
	for i := range rows {
		row := &rows[i]
		extents := status.ExtentsOf(row.Chain)
		if len(extents) == 0 {
			continue
		}
		first := extents[0]
		s := MirroredShard{Epoch: row.Epoch, Shard: row.Shard, Rows: uint64(mirrortable.End(first.Base, extents) - first.Base), Oldest: first.Oldest.UTC()}
		if first.Term < row.Term && budget > 0 {
			for _, e := range extents {
				budget -= e.Stored
			}
			// If the rows cannot be checked, they are reported once they are overdue.
			if damage, _ := keys.Verify(ctx, n.Catalog, table, row.Chain); damage != nil {
				s.Damage = damage.Cause.Error()
			}
		}
		if s.Rows > 0 {
			out.Shards = append(out.Shards, s)
		}
	}
	return out, nil
}

// MirroredRows counts a chain's unpublished rows in the catalog.
func (st *Status) MirroredRows(c *Chain) uint64 {
	if st.Mirror != nil {
		for _, s := range st.Mirror.Shards {
			if s.Epoch == c.Epoch && s.Shard == c.Shard {
				return s.Rows
			}
		}
	}
	return 0
}

func (st *Status) mirrorProblems() (out []Problem) {
	if st.Mirror == nil {
		return nil
	}
	var halted, overdue []segment.Shard
	var cause string
	var oldest time.Duration
	views := st.WriterViews()
	for _, s := range st.Mirror.Shards {
		view := views[segment.Chain{Epoch: s.Epoch, Shard: s.Shard}]
		serving := view != nil && view.State == localtier.StateServing
		uploaded := serving && view.StoredSlots > 0
		if age := st.Time.Sub(s.Oldest); s.Damage != "" && !serving {
			halted, cause = append(halted, s.Shard), s.Damage
		} else if age > mirrorOverdue && !st.writesWait() && !uploaded {
			overdue, oldest = append(overdue, s.Shard), max(oldest, age)
		}
	}
	if len(halted) > 0 {
		out = append(out, Problem{
			fmt.Sprintf("The takeover of %s has halted, so appends there are rejected: %s", ShardList(halted), cause),
			"Restore the key if it is missing, or restart the old writer on its disk. Otherwise run: strandline accept-loss --mirror",
		})
	}
	if len(overdue) > 0 {
		out = append(out, Problem{
			fmt.Sprintf("Mirrored rows of %s have waited up to %v for upload. Until then the bucket lacks them, and purges may wait.", ShardList(overdue), oldest.Round(time.Second)),
			st.unlessDependency("Start a writer for them if there is none; any disk will do. Otherwise check its log, then run: strandline doctor"),
		})
	}
	if n := st.Mirror.HeldKeys; n > 0 {
		out = append(out, Problem{
			fmt.Sprintf("A rebuild could not publish some mirrored rows and kept %s, so no purge finishes.", printable.Count(n, "mirror key")),
			"Salvage the rows from their writer's disk if you have it, then run: strandline accept-loss --mirror",
		})
	}
	return out
}
