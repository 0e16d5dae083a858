package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/snapshot"
)

// recheckCorruptAfter is how long a corrupt version is not read again. A repair can keep its ETag.
const recheckCorruptAfter = time.Hour

type corruption struct {
	reason string
	found  time.Time
}

func asCorrupt(o snapshot.Object) snapshot.Object {
	o.ETag += corruptSuffix
	return o
}

// recordCorrupt copies a corrupt object with rows if there is no better copy, because its other chunks may be valid.
func (p *copyPass) recordCorrupt(ctx context.Context, o snapshot.Object, cause error) error {
	if _, replaced := p.earlierCopy(o); !replaced && hasFooter(o) {
		err := p.copyAs(ctx, o, asCorrupt(o), nil)
		if err != nil && !errors.Is(err, errCorruptSource) {
			return err
		}
	}
	p.opts.Log.WarnContext(ctx, "an object in the source is corrupt; run strandline fsck", "key", o.Key, "error", cause)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.corrupt[o] = corruption{reason: cause.Error(), found: p.opts.Now()}
	return nil
}

// earlierCopy returns the valid copy of an object that the newest snapshot names.
func (r *Runner) earlierCopy(o snapshot.Object) (snapshot.Object, bool) {
	earlier, found := r.newest.Find(o.Bucket, o.Key)
	if !found || strings.Contains(earlier.ETag, corruptSuffix) {
		return snapshot.Object{}, false
	}
	return r.copies.locate(earlier)
}

// manifestOf names the copy of each object. It fails with errPlanAgain if a valid object has none.
func (r *Runner) manifestOf(s *snapshot.Snapshot) (*Manifest, error) {
	m := &Manifest{Snapshot: *s}
	m.Objects = make([]snapshot.Object, 0, len(s.Objects))
	for _, o := range s.Objects {
		named, stored := r.copies.locate(o)
		corrupt, isCorrupt := r.corrupt[o]
		if !stored && !isCorrupt {
			return nil, fmt.Errorf("%w: %s was deleted or replaced", errPlanAgain, o.Key)
		}
		if !stored {
			named, stored = r.earlierCopy(o)
		}
		if isCorrupt {
			m.Damaged = append(m.Damaged, Damage{Key: o.Key, Reason: corrupt.reason, Replaced: stored})
		}
		if !stored {
			named, stored = r.copies.locate(asCorrupt(o))
		}
		if stored {
			m.Objects = append(m.Objects, named)
		}
	}
	return m, nil
}
