package cleaner

import (
	"cmp"
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/segment"
)

var errUnsettled = fmt.Errorf("%w: its slots are not settled yet", catalog.ErrConflict)

// removeDead plans the streams of a batch, and rewrites those of their refs that have a row which
// candidate.dead reports. It sets the Err of each stream that has to be tried again.
func (s *shardPass) removeDead(ctx context.Context) error {
	if err := s.planSettled(ctx, s.partitions); err != nil {
		return err
	}
	var planned []*candidate
	for _, p := range s.partitions {
		wholePlan := p.slot == nil || p.erased != nil
		if p.Err == nil && wholePlan {
			planned = append(planned, p)
		}
	}
	report, err := s.host.Rewrite(ctx, cleaned.Batch{
		Holder: catalog.Holder{Duty: Duty, ID: s.id, Owner: s.ID},
		Decide: func(ctx context.Context, scan cleaned.Scanner) ([]cleaned.Rewrite, error) {
			return findDead(ctx, scan, planned)
		},
		Allow: func(context.Context) error { return s.Monitor.Stale() },
	})
	if err != nil {
		return err
	}
	if report.Idle != "" {
		return fmt.Errorf("%w: another auditor is cleaning %s", catalog.ErrConflict, s.id)
	}
	for _, p := range s.partitions {
		p.Err = cmp.Or(p.Err, report.Failures[p.Stream.Name])
		if p.Err == nil && p.slot != nil {
			p.Err = errUnsettled
		}
	}
	return nil
}

// findDead reads the planned rows, and returns rewrites of the refs that have dead ones. A stream
// that cannot be read gets its Err set.
func findDead(ctx context.Context, scan cleaned.Scanner, streams []*candidate) (rewrites []cleaned.Rewrite, _ error) {
	scans := make([]*cleaned.Scan, len(streams))
	for i, p := range streams {
		p.refs = make([]refCount, len(p.Plan.Refs))
		scans[i] = &cleaned.Scan{Plan: p.Plan, After: p.After, Visit: func(ref int, row *segment.Row) bool {
			if p.dead(p.Plan.Refs[ref].Epoch, row) {
				p.refs[ref].dead++
			}
			return true
		}}
	}
	if err := scan(ctx, scans); err != nil {
		return nil, err
	}
	for i, p := range streams {
		if p.Err = scans[i].Err; p.Err != nil || p.DeadRows() == 0 {
			continue
		}
		w := cleaned.Rewrite{Plan: p.Plan, Dead: p.dead}
		w.Plan.Refs = nil
		for k, r := range p.Plan.Refs {
			if n := p.refs[k].dead; n > 0 {
				w.Plan.Refs, w.KeptBytes = append(w.Plan.Refs, r), w.KeptBytes+r.Bytes-r.Bytes/int64(r.Rows)*int64(n)
			}
		}
		rewrites = append(rewrites, w)
	}
	return rewrites, nil
}
