package orphan

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// seeKeys lists a bucket and returns the settled keys that nothing watches, and old mirror
// keys. All other unwatched or unknown keys are only reported.
func (s *Sweeper) seeKeys(ctx context.Context, store *objstore.Store, class segment.Class, seen view, r *SweepReport) ([]strayKey, error) {
	var out []strayKey
	for info, err := range store.List(ctx, "", "") {
		if err != nil {
			return nil, fmt.Errorf("sweep keys of %s: %w", store.Name(), err)
		}
		r.Objects++
		if relayobject.IsKey(info.Key) {
			r.Relay++
			continue
		}
		k, perr := segment.ParseKey(info.Key)
		if perr != nil {
			r.Unknown++
			r.found(Found{store.Name(), info.Key, info.Size, "not a Strandline key: it is never modified or deleted"})
			continue
		}
		if k.Kind == segment.KeyMirror {
			if info.Modified.Before(seen.old) {
				out = append(out, strayKey{info.Key, class})
			}
			continue
		}
		reason, err := s.unwatched(ctx, k, info, seen)
		if err != nil {
			return nil, fmt.Errorf("sweep %s: %w", info.Key, err)
		}
		if reason == "" {
			continue
		}
		r.Unwatched++
		stray := settled(info.Key) && len(out) < maxFound // the next sweep finds the rest
		if stray && s.reclaim {
			only, err := s.onlyCopy(ctx, store, info.Key, seen)
			_, fromStore := errors.AsType[*objstore.Error](err)
			switch {
			case fromStore && ctx.Err() == nil:
				stray, reason = false, "it is kept because it could not be checked: "+err.Error()
			case err != nil:
				return nil, fmt.Errorf("sweep %s: %w", info.Key, err)
			case only:
				stray, reason = false, "it is kept because it may hold the only copy of live rows; if it or the catalog was restored, run `strandline rebuild`"
			}
		}
		r.found(Found{store.Name(), info.Key, info.Size, reason})
		if stray {
			out = append(out, strayKey{info.Key, class})
		}
	}
	return out, nil
}

func (s *Sweeper) chains(ctx context.Context) (map[segment.Chain]catalog.ChainRow, error) {
	rows, err := s.cat.Chains(ctx)
	if err != nil {
		return nil, err
	}
	known := make(map[segment.Chain]catalog.ChainRow, len(rows))
	for i := range rows {
		known[rows[i].Chain] = rows[i]
	}
	return known, nil
}

// unwatched says why nothing watches a key, or "". Each shape has its one owner
// (K15); a slot below trimmed is the stray duty's.
func (s *Sweeper) unwatched(ctx context.Context, k segment.Key, info objstore.Info, seen view) (string, error) {
	switch k.Kind {
	case segment.KeySlot, segment.KeyHead, segment.KeyTrim:
		row, known := seen.chains[k.Chain]
		if !known {
			return "the catalog has no such chain: was it rolled back?", nil
		}
		if k.Kind == segment.KeySlot && lostrows.FollowsFence(&row, k.ID) {
			return "it is kept because the last rebuild did not find it; run `strandline rebuild` to recover its rows", nil
		}
		return "", nil
	case segment.KeyStamp, segment.KeyTopology, segment.KeyWitness, segment.KeyJournal, segment.KeyProducers, segment.KeyProducerWindow:
		return "", nil
	case segment.KeyDoctor:
		if info.Modified.After(seen.old) {
			return "", nil // one may be at work
		}
		return "left by an interrupted doctor run: the next strandline doctor deletes it", nil
	}
	if info.Modified.After(seen.old) {
		return "", nil
	}
	watched, err := s.watched(ctx, info.Key)
	if err != nil || watched {
		return "", err
	}
	return "it has no ref, intent or marker", nil
}

// watched asks in the order of an object's life: intent, ref, marker, burned
// intent. What moves on during the look is met at its next stage.
func (s *Sweeper) watched(ctx context.Context, key string) (bool, error) {
	if ok, err := s.announced(ctx, key); ok || err != nil {
		return ok, err
	}
	refs, err := s.cat.Liveness(ctx, key)
	if err != nil || len(refs) > 0 {
		return len(refs) > 0, err
	}
	if ok, err := s.marked(ctx, key); ok || err != nil {
		return ok, err
	}
	return s.announced(ctx, key)
}

func (s *Sweeper) announced(ctx context.Context, key string) (bool, error) {
	_, err := s.cat.Intent(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// marked looks for the key's reap-check.
func (s *Sweeper) marked(ctx context.Context, key string) (bool, error) {
	_, err := s.cat.Marker(ctx, catalog.DutyReapCheck, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
