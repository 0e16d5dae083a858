package settle

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/segment"
)

var errScanEnded = errors.New("the visitor ended the scan")

// scanner reads and verifies rows as a job does, half of Config.FetchBytes at a time.
type scanner struct {
	*mover
	footers map[string]*tail
	queue   []scanStep
	queued  int64 // stored bytes
	batch   segment.Batch
}

// scanStep is a chunk to read or, without one, the end of a scan.
type scanStep struct {
	scan  *cleaned.Scan
	ref   int
	chunk *source
}

// run is a cleaned.Scanner.
func (s *scanner) run(ctx context.Context, scans []*cleaned.Scan) (err error) {
	for i := 0; i < len(scans) && err == nil; i++ {
		err = s.add(ctx, scans[i])
	}
	if err == nil {
		err = s.flush(ctx)
	}
	if errors.Is(err, errScanEnded) {
		return nil
	}
	return err
}

func (s *scanner) add(ctx context.Context, scan *cleaned.Scan) error {
	for i := 0; i < len(scan.Plan.Refs) && scan.Err == nil; i++ {
		r := run{refs: scan.Plan.Refs[i : i+1]}
		if r.refs[0].Kind == catalog.RefLost || !scan.After.Less(r.refs[0].LastPos()) {
			continue
		}
		scan.Err = s.readRun(ctx, &r, scan.Plan.LiveIn(r.refs[0].Epoch), s.footers)
		for k := 0; k < len(r.chunks) && scan.Err == nil; k++ {
			c := &r.chunks[k]
			if !scan.After.Less(c.LastPos()) {
				continue
			}
			scan.Err = s.sources.add(&c.Ref, true)
			if s.queue, s.queued = append(s.queue, scanStep{scan, i, c}), s.queued+c.Stored; s.queued < s.cfg.FetchBytes/2 {
				continue
			}
			if err := s.flush(ctx); err != nil {
				return err
			}
		}
	}
	s.queue = append(s.queue, scanStep{scan: scan})
	return nil
}

// flush downloads and visits the queue.
func (s *scanner) flush(ctx context.Context) (err error) {
	defer func() {
		err = errors.Join(err, s.sources.close())
		s.sources, s.queue, s.queued = newSources(&s.Deps, &s.cfg), nil, 0
	}()
	s.sources.fetchAll(ctx, s.cfg.Fetches)
	for _, step := range s.queue {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case step.scan.Err != nil:
		case step.chunk == nil:
			step.scan.Done = true
		default:
			err := s.visit(ctx, step)
			if errors.Is(err, errScanEnded) {
				return err
			}
			step.scan.Err = err
			s.note(ctx, step.chunk.Key, err)
		}
	}
	return nil
}

func (s *scanner) visit(ctx context.Context, step scanStep) error {
	c, room := step.chunk, s.room(step.chunk.Raw)
	defer s.spare.Put(room)
	p, err := s.live(ctx, c, step.scan.Plan.LiveIn(c.Epoch), (*room)[:0])
	if err != nil {
		return err
	}
	for b, err := range segment.FramesInto(p.raw, &s.batch) {
		if err != nil {
			return segment.InFile(err, c.Key, 0)
		}
		for i := range b.Rows {
			if step.scan.After.Less(segment.Pos{Epoch: c.Epoch, Seq: b.Rows[i].Seq}) && !step.scan.Visit(step.ref, &b.Rows[i]) {
				return errScanEnded
			}
		}
	}
	return nil
}
