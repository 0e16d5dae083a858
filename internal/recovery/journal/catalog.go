package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// Catalog returns the journal's catalog, wrapped so that trims, deletes, accepted losses and
// changes of settings are in the bucket before they return, or before their Batch does.
// It also saves a partition's next offset before its last row is deleted (ends.go).
func (j *Journal) Catalog() catalog.Catalog { return &journaled{j.cat, j} }

type journaled struct {
	catalog.Catalog
	j *Journal
}

func (c *journaled) Journal() catalog.Journal { return c.j }

func (b *batch) noteTrim(s catalog.Stream) { b.trims[s.Name] = s.LiveFrom }

func (c *journaled) TrimStream(ctx context.Context, name string, pos segment.Pos) (catalog.Stream, error) {
	return change(ctx, c.j, func() (catalog.Stream, error) { return c.j.commitTrim(ctx, catalog.StreamCut{Name: name, Below: pos}) }, (*batch).noteTrim)
}

func (c *journaled) DeleteStream(ctx context.Context, name string) (s catalog.Stream, err error) {
	err = Batch(ctx, func(ctx context.Context) (err error) {
		s, err = change(ctx, c.j, func() (catalog.Stream, error) {
			return c.j.commitTrim(ctx, catalog.StreamCut{Name: name, Delete: true})
		}, (*batch).noteTrim)
		if errors.Is(err, catalog.ErrNotFound) {
			return cmp.Or(stranded.RecordUnknown(ctx, c, name), err)
		}
		if err != nil {
			return err
		}
		return stranded.RecordDeletes(ctx, c, []catalog.Stream{s})
	})
	return s, err
}

func (c *journaled) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (streams []catalog.Stream, err error) {
	err = Batch(ctx, func(ctx context.Context) (err error) {
		if streams, err = c.trimStreams(ctx, cuts); err != nil {
			return err
		}
		var deleted []catalog.Stream
		for i := range cuts {
			if cuts[i].Delete {
				deleted = append(deleted, streams[i])
			}
		}
		return stranded.RecordDeletes(ctx, c, deleted)
	})
	return streams, err
}

func (c *journaled) trimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	commit := func() ([]catalog.Stream, error) { return c.j.commitTrims(ctx, cuts) }
	return change(ctx, c.j, commit, func(b *batch, streams []catalog.Stream) {
		for _, s := range streams {
			b.noteTrim(s)
		}
	})
}

func (c *journaled) AcceptLoss(ctx context.Context, key, stream string) (lost []catalog.Ref, err error) {
	commit := func() ([]catalog.Ref, error) {
		// The operator cannot repeat this if its entry fails, so make a checkpoint due.
		if err := RequestCheckpoint(ctx, c.j.cat); err != nil {
			return nil, err
		}
		return c.j.cat.AcceptLoss(ctx, key, stream)
	}
	accepted := false
	err = Batch(ctx, func(ctx context.Context) (err error) {
		lost, err = change(ctx, c.j, commit, func(b *batch, lost []catalog.Ref) { b.lost = append(b.lost, lost...) })
		if err != nil {
			return err
		}
		accepted = true
		return c.recordLoss(ctx, key, stream)
	})
	if accepted && err != nil {
		err = fmt.Errorf("the loss was accepted, but recording it failed; the auditor's next checkpoint adds it to the recovery journal: %w", err)
	}
	return lost, err
}

func (c *journaled) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	commit := func() ([]catalog.StateRecord, error) { return c.j.cat.UpdateState(ctx, changes...) }
	if batchOf(ctx) == nil || !slices.ContainsFunc(changes, func(c catalog.StateChange) bool { return statetable.IsJournaled(c.Key) }) {
		return commit()
	}
	own := len(changes)
	if batchOf(ctx).resumable.Load() {
		changes = slices.Concat(changes, pendingRecords(changes))
	}
	records, err := change(ctx, c.j, commit, func(b *batch, records []catalog.StateRecord) {
		for i := range changes {
			if i >= own {
				b.pending[changes[i].Key] = records[i].Version
			} else if statetable.IsJournaled(changes[i].Key) {
				b.state[changes[i].Key] = records[i].Version
			}
		}
	})
	return records[:min(own, len(records))], err
}

func (b *batch) noteEpoch(t catalog.Topology) {
	b.settings = append(b.settings, func(s *Settings) bool {
		now := catalog.EpochIn(s.Epochs, t.Epoch)
		return now != nil && now.Retention == t.Retention
	})
}

func (c *journaled) SetRetention(ctx context.Context, e segment.Epoch, r catalog.Retention) (catalog.Topology, error) {
	return change(ctx, c.j, func() (catalog.Topology, error) { return c.j.cat.SetRetention(ctx, e, r) }, (*batch).noteEpoch)
}

// EnsureTopology writes nothing for an existing epoch, so a process can start while the bucket rejects writes.
func (c *journaled) EnsureTopology(ctx context.Context, t catalog.Topology) (catalog.Topology, error) {
	commit := func() (catalog.Topology, error) { return c.j.cat.EnsureTopology(ctx, t) }
	epochs, err := c.j.cat.Topologies(ctx)
	if err != nil {
		return catalog.Topology{}, err
	}
	if catalog.EpochIn(epochs, t.Epoch) != nil {
		return commit()
	}
	return change(ctx, c.j, commit, func(b *batch, t catalog.Topology) {
		b.founds = len(epochs) == 0
		b.noteEpoch(t)
	})
}

func (b *batch) noteReadGrace(m catalog.Margin) {
	b.settings = append(b.settings, func(s *Settings) bool { return s.ReadGrace == m.Value })
}

func (b *batch) noteOrphanGrace(m catalog.Margin) {
	b.settings = append(b.settings, func(s *Settings) bool { return s.OrphanGrace == m.Value })
}

func (c *journaled) SetReadGrace(ctx context.Context, d time.Duration) (catalog.Margin, error) {
	return change(ctx, c.j, func() (catalog.Margin, error) { return c.j.cat.SetReadGrace(ctx, d) }, (*batch).noteReadGrace)
}

func (c *journaled) SetOrphanGrace(ctx context.Context, d time.Duration) (catalog.Margin, error) {
	return change(ctx, c.j, func() (catalog.Margin, error) { return c.j.cat.SetOrphanGrace(ctx, d) }, (*batch).noteOrphanGrace)
}

func (c *journaled) SeedReadGrace(ctx context.Context, d time.Duration) (catalog.Margin, error) {
	return c.seed(ctx, catalog.ReadGraceMargin(), func() (catalog.Margin, error) { return c.j.cat.SeedReadGrace(ctx, d) }, (*batch).noteReadGrace)
}

func (c *journaled) SeedOrphanGrace(ctx context.Context, d time.Duration) (catalog.Margin, error) {
	return c.seed(ctx, catalog.OrphanGraceMargin(), func() (catalog.Margin, error) { return c.j.cat.SeedOrphanGrace(ctx, d) }, (*batch).noteOrphanGrace)
}

// seed writes nothing for a margin that is already set.
func (c *journaled) seed(ctx context.Context, m catalog.SafetyMargin, commit func() (catalog.Margin, error), note func(*batch, catalog.Margin)) (catalog.Margin, error) {
	s, err := c.j.cat.Settings(ctx)
	if err != nil {
		return catalog.Margin{}, err
	}
	if m.Of(&s).Seeded {
		return commit()
	}
	return change(ctx, c.j, commit, note)
}

func (c *journaled) SetClosedConsumer(ctx context.Context, chain segment.Chain, name string, exists bool) (catalog.ChainRow, error) {
	commit := func() (catalog.ChainRow, error) { return c.Catalog.SetClosedConsumer(ctx, chain, name, exists) }
	return change(ctx, c.j, commit, (*batch).noteChain)
}

func (b *batch) noteChain(row catalog.ChainRow) {
	noted := func(old catalog.ChainRow) bool { return old.Chain == row.Chain && old.WatermarkSeq >= row.WatermarkSeq }
	if !slices.ContainsFunc(b.chains, noted) {
		b.chains = append(b.chains, row)
	}
}

// RecordWatermark journals how far retention has expired a chain, if cat wraps a Journal.Catalog.
// Retention itself does not wait for that, so a rebuild can undo its latest steps.
func RecordWatermark(ctx context.Context, cat catalog.Catalog, chain segment.Chain) error {
	if j := cat.Journal(); j != nil {
		return j.RecordWatermark(ctx, chain)
	}
	return nil
}

// RecordWatermark implements catalog.Journal.
func (j *Journal) RecordWatermark(ctx context.Context, chain segment.Chain) error {
	_, err := change(ctx, j, func() (catalog.ChainRow, error) { return j.cat.Chain(ctx, chain) }, (*batch).noteChain)
	return err
}
