package sqlite

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/serial"
	"github.com/strandline/strandline/segment"
)

// EnsureTopology creates an epoch and its chains, or returns what stands.
func (d *DB) EnsureTopology(ctx context.Context, want catalog.Topology) (out catalog.Topology, err error) {
	if err := catalog.ValidateTopology(&want); err != nil {
		return out, err
	}
	err = d.write(ctx, "EnsureTopology", func(t *tx) error {
		have, err := t.Topology(want.Epoch)
		if err != nil {
			return err
		}
		if have != nil {
			out = *have
			return catalog.CheckTopology(&want, &out)
		}
		out = want
		out.Buckets = slices.Clone(want.Buckets)
		return t.createTopology(&out)
	})
	return out, err
}

func (t *tx) createTopology(r *catalog.Topology) error {
	buckets, err := column.JSON(r.Buckets)
	if err != nil {
		return err
	}
	retention, err := catalog.EncodeRetention(r.Retention)
	if err != nil {
		return err
	}
	if err := t.exec("INSERT INTO topology ("+column.Topologies+") VALUES (?, ?, ?, ?, ?, ?, ?)",
		r.Epoch, r.Shards, string(r.Class), buckets, r.Settle, string(r.State), retention); err != nil {
		return err
	}
	nobody := segment.UUID{}
	return t.exec(`WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?2)
INSERT INTO chain SELECT ?1, i, ?3, '', 0, 0, 0, 1, ?3, 0, 1, 1, 1, 0, 1, 0, 0, '[]', 0, 0, 1 FROM n`, r.Epoch, r.Shards, nobody[:])
}

// SetRetention replaces what the chains of an epoch give up.
func (d *DB) SetRetention(ctx context.Context, e segment.Epoch, r catalog.Retention) (out catalog.Topology, err error) {
	if err := catalog.ValidateRetention("SetRetention", &r); err != nil {
		return out, err
	}
	retention, err := catalog.EncodeRetention(r)
	if err != nil {
		return out, err
	}
	err = d.write(ctx, "SetRetention", func(t *tx) (err error) {
		if out, err = serial.ExistingTopology(t, e); err != nil {
			return err
		}
		out.Retention = r
		return t.exec("UPDATE topology SET retention = ? WHERE epoch = ?", retention, e)
	})
	return out, err
}

func (t *tx) Topology(e segment.Epoch) (*catalog.Topology, error) {
	return first(t, column.Topology, "SELECT "+column.Topologies+" FROM topology WHERE epoch = ?", e)
}

func (t *tx) Topologies() ([]catalog.Topology, error) {
	return all(t, column.Topology, "SELECT "+column.Topologies+" FROM topology ORDER BY epoch")
}

func (t *tx) Settles(e segment.Epoch) (settle bool, err error) {
	ok, err := t.one("SELECT settle FROM topology WHERE epoch = ?", []any{e}, &settle)
	if err == nil && !ok {
		err = catalog.NoTopology(e)
	}
	return settle, err
}

func (t *tx) PutTopologyState(e segment.Epoch, state catalog.TopologyState) error {
	return t.exec("UPDATE topology SET state = ? WHERE epoch = ?", string(state), e)
}
