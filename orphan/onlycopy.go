package orphan

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// onlyCopy reports whether an untracked object has rows that are neither deleted nor served by
// another object that exists. A restored catalog does not know the output of later compactions.
func (s *Sweeper) onlyCopy(ctx context.Context, store *objstore.Store, key string, seen view) (bool, error) {
	tail, err := objread.Footer(ctx, store, objread.Object{Key: key})
	if objread.IsLost(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	exists := map[string]bool{}
	for i := range tail.Footer.Chunks {
		c := &tail.Footer.Chunks[i]
		if c.Last >= seen.chains[segment.Chain{Epoch: c.Epoch, Shard: c.Shard}].NextSeq {
			return true, nil
		}
		if served, err := s.served(ctx, s.cat, c, exists); err != nil || !served {
			return true, err
		}
	}
	return false, nil
}

// served reports whether every object that the catalog lists for a chunk's rows exists.
func (s *Sweeper) served(ctx context.Context, cat catalog.Catalog, c *segment.Chunk, exists map[string]bool) (bool, error) {
	req := catalog.PlanRequest{Stream: c.Stream, From: segment.Pos{Epoch: c.Epoch, Seq: c.First}, To: segment.Pos{Epoch: c.Epoch, Seq: c.Last}}
	for {
		plan, err := s.cat.Plan(ctx, req)
		if errors.Is(err, catalog.ErrNotFound) {
			return true, nil // all of the stream has expired
		}
		if err != nil {
			return false, err
		}
		for i := range plan.Refs {
			ref := &plan.Refs[i]
			req.From = ref.LastPos().Next()
			if ref.Kind == catalog.RefLost && ref.Bytes == 0 {
				if accepted, err := lostrows.WasAccepted(ctx, s.cat, ref.Chain); !accepted {
					return false, err // a rebuild did not find these rows, and no operator accepted their loss
				}
			}
			if ref.Kind == catalog.RefLost || exists[ref.Key] {
				continue
			}
			if exists[ref.Key], err = s.exists(ctx, ref); !exists[ref.Key] {
				return false, err
			}
		}
		if !plan.More || len(plan.Refs) == 0 {
			return true, nil
		}
	}
}

func (s *Sweeper) exists(ctx context.Context, ref *catalog.Ref) (bool, error) {
	set, err := s.classes.Set(string(ref.Class))
	if err != nil {
		return false, err
	}
	_, err = objread.Head(ctx, set, ref.Key)
	if objread.StateOf(err) == objread.Missing {
		return false, nil
	}
	return err == nil, err
}
