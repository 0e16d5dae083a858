package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/serial"
	"github.com/strandline/strandline/segment"
)

// EnsureTopology creates an epoch and its chains, or returns what stands.
func (c *Catalog) EnsureTopology(ctx context.Context, want catalog.Topology) (out catalog.Topology, err error) {
	if err := catalog.ValidateTopology(&want); err != nil {
		return out, err
	}
	err = c.write(ctx, "EnsureTopology", func(t *tx) error {
		if have, ok := t.topology.get(want.Epoch); ok {
			out = copyTopology(have)
			return catalog.CheckTopology(&want, &out)
		}
		r := copyTopology(&want)
		t.topology.set(want.Epoch, &r)
		for s := range want.Shards {
			chain := segment.Chain{Epoch: want.Epoch, Shard: segment.Shard(s)}
			t.chain.set(chain, &catalog.ChainRow{
				Chain: chain, AbsorbedEnd: 1, NextSeq: 1, Rewritten: 1, Condemned: 1, Trimmed: 1, TrimJournal: 1,
			})
		}
		out = copyTopology(&r)
		return nil
	})
	return out, err
}

// SetRetention replaces what the chains of an epoch give up.
func (c *Catalog) SetRetention(ctx context.Context, e segment.Epoch, r catalog.Retention) (out catalog.Topology, err error) {
	if err := catalog.ValidateRetention("SetRetention", &r); err != nil {
		return out, err
	}
	err = c.write(ctx, "SetRetention", func(t *tx) error {
		row, err := serial.ExistingTopology(t, e)
		if err != nil {
			return err
		}
		row.Retention = r
		t.topology.set(e, &row)
		out = copyTopology(&row)
		return nil
	})
	return out, err
}

func (t *tx) Topology(e segment.Epoch) (*catalog.Topology, error) {
	stored, ok := t.topology.get(e)
	if !ok {
		return nil, nil
	}
	return new(copyTopology(stored)), nil
}

func (t *tx) Topologies() (out []catalog.Topology, _ error) {
	for _, r := range t.topology.all() {
		out = append(out, copyTopology(r))
	}
	return out, nil
}

func (t *tx) Settles(e segment.Epoch) (bool, error) {
	stored, ok := t.topology.get(e)
	if !ok {
		return false, catalog.NoTopology(e)
	}
	return stored.Settle, nil
}

func (t *tx) PutTopologyState(e segment.Epoch, state catalog.TopologyState) error {
	stored, _ := t.topology.get(e)
	next := *stored
	next.State = state
	t.topology.set(e, &next)
	return nil
}
