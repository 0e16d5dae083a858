package streamops

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// A ref counts its erased rows, also after they have become gaps. Only the mask has their number.

// addUnerased is add without the erased rows.
func (s *Size) addUnerased(r *catalog.Ref, first segment.Seq, erased erasure.Seqs, partition bool) {
	gone := erased.CountIn(first, r.Last)
	if gone == 0 || r.Kind == catalog.RefLost {
		s.add(r, first, r.Last)
		return
	}
	plain := *r
	plain.Codec = 0
	var part Size
	part.add(&plain, first, r.Last)
	least := int64(1)
	if erased.Has(r.Last) {
		least = 0
	}
	s.Rows += withoutHoles(r, max(part.Rows-int64(gone), least))
	s.Bytes += part.Bytes
	// Only a partition has gaps other than erased rows.
	s.Estimated = s.Estimated || part.Estimated || partition && r.Codec.HasGaps()
}

// sizer counts the readable rows of plans.
type sizer struct {
	m      *Manager
	topics *topic.Prefix // loaded for the first erased row
}

func (z *sizer) addPlan(ctx context.Context, s *Size, p *catalog.Plan) error {
	for i := range p.Refs {
		r := &p.Refs[i]
		erased, err := z.m.erasures.OfRef(ctx, r)
		if err != nil {
			return err
		}
		if erased.Count() > 0 && z.topics == nil {
			topics, err := topic.LoadPrefix(ctx, z.m.state)
			if err != nil {
				return err
			}
			z.topics = &topics
		}
		partition := z.topics != nil && z.topics.Has(r.Stream)
		s.addUnerased(r, segment.Later(r.FirstPos(), p.LiveIn(r.Epoch)).Seq, erased, partition)
	}
	return nil
}

// StreamSizes is that of catalog.Sizer, without erased rows.
func (m *Manager) StreamSizes(ctx context.Context, prefix, after string, limit int) ([]catalog.StreamSize, error) {
	page, err := m.cat.StreamSizes(ctx, prefix, after, limit)
	if err != nil {
		return nil, err
	}
	affected, err := m.withErasedRows(ctx, page)
	if err != nil {
		return nil, err
	}
	sizes, err := m.countReadable(ctx, affected)
	if err != nil {
		return nil, fmt.Errorf("count the erased rows: %w", err)
	}
	for i := range page {
		if s := sizes[page[i].Name]; s != nil {
			page[i].Rows, page[i].Estimated = s.Rows, s.Estimated
		}
	}
	return page, nil
}

func (m *Manager) withErasedRows(ctx context.Context, page []catalog.StreamSize) (names []string, _ error) {
	stamp, err := m.erasures.Current(ctx)
	if err != nil {
		return nil, err
	}
	if stamp == (erasure.Stamp{}) {
		return nil, nil
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range page {
		erased, err := m.erasures.CountOf(ctx, epochs, s.Name)
		if err != nil {
			return nil, err
		}
		if erased > 0 && s.Rows > 0 {
			names = append(names, s.Name)
		}
	}
	return names, nil
}

// countReadable reads all refs of some streams.
func (m *Manager) countReadable(ctx context.Context, names []string) (map[string]*Size, error) {
	z, sizes := sizer{m: m}, make(map[string]*Size, len(names))
	pending := make([]catalog.PlanRequest, len(names))
	for i, name := range names {
		pending[i].Stream, sizes[name] = name, &Size{}
	}
	for len(pending) > 0 {
		for i := range pending {
			pending[i].Limit = max(catalog.MaxPage/len(pending), 1)
		}
		plans, err := streambatch.PlanStreams(ctx, m.cat, pending)
		if err != nil {
			return nil, err
		}
		var more []catalog.PlanRequest
		for i, q := range pending {
			p := &plans[i]
			if err := z.addPlan(ctx, sizes[q.Stream], p); err != nil {
				return nil, err
			}
			if p.More {
				q.From = p.Refs[len(p.Refs)-1].LastPos().Next()
				more = append(more, q)
			}
		}
		pending = more
	}
	return sizes, nil
}
