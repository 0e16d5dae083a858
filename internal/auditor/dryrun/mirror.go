package dryrun

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// scratchMirror is a copy of the mirror's status, with the changes that an auditor makes to its
// keys. It has no mirrored rows, because the jobs only work on published ones.
type scratchMirror struct {
	catalog.NoMirror
	clock func() time.Time

	mu     sync.Mutex
	status mirrortable.Status // only Keys changes
}

func copyMirror(ctx context.Context, source catalog.Catalog, clock func() time.Time) (mirrortable.Store, error) {
	table := source.Mirror()
	status, err := table.Status(ctx)
	if err != nil || !status.Enabled {
		return catalog.NoMirror{}, err
	}
	return &scratchMirror{clock: clock, status: status}, nil
}

func (*scratchMirror) Known() mirrortable.Mode { return mirrortable.Enabled }

func (m *scratchMirror) Extents(_ context.Context, c segment.Chain) ([]mirrortable.Extent, error) {
	return m.status.ExtentsOf(c), nil
}

func (m *scratchMirror) Status(context.Context) (mirrortable.Status, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	status := m.status
	status.Keys, status.Now = slices.Clone(status.Keys), m.clock()
	return status, nil
}

func (m *scratchMirror) RevokeKeys(_ context.Context, ids []mirrortable.KeyID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		if _, registered := m.status.Key(id); !registered {
			m.status.Keys = append(m.status.Keys, mirrortable.Key{ID: id, Created: m.clock()})
		}
	}
	for i, key := range m.status.Keys {
		m.status.Keys[i].Revoked = key.Revoked || slices.Contains(ids, key.ID)
	}
	return nil
}

// RetireKeys retires nothing while there are mirrored rows, because their keys are not known. That
// affects only a run that lasts longer than the read grace.
func (m *scratchMirror) RetireKeys(_ context.Context, age time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.status.Extents) > 0 {
		return nil
	}
	now := m.clock()
	for i, key := range m.status.Keys {
		due := key.Revoked || now.Sub(key.Created) >= age
		if due && key.Retired.IsZero() {
			m.status.Keys[i].Retired = now
		}
	}
	return nil
}

func (m *scratchMirror) ForgetKey(_ context.Context, id mirrortable.KeyID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.Keys = slices.DeleteFunc(m.status.Keys, func(key mirrortable.Key) bool { return key.ID == id && !key.Retired.IsZero() })
	return nil
}
