package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/segment"
)

// A prune deletes the objects that no listed manifest names. So that it notices a manifest that the listing
// omits, each one names the earlier ones that a prune would keep next. Choose follows the same links.

// manifestLinks are keys of manifests, which a prune may have deleted since.
type manifestLinks struct {
	Previous string `json:"previous,omitempty"`
	// PreviousHour is the last manifest of an earlier hour.
	PreviousHour string `json:"previous_hour,omitempty"`
}

// linkTo sets the links of a new manifest. previous is empty if there is none.
func (m *Manifest) linkTo(previous *Manifest) {
	if previous.ID == "" {
		return
	}
	m.links = manifestLinks{Previous: previous.Entry().Key(), PreviousHour: previous.links.PreviousHour}
	if !m.Entry().Began.Truncate(time.Hour).Equal(previous.Entry().Began.Truncate(time.Hour)) {
		m.links.PreviousHour = m.links.Previous
	}
}

// refuseOmitted fails if a kept manifest names one that exists, and that the destination does not list.
func (p *prune) refuseOmitted(ctx context.Context) error {
	bucket := objcopy.Search{Store: p.from.Store, Concurrency: p.Concurrency}
	existing, err := bucket.Find(ctx, objcopy.Leads{Keys: p.linked}, func(key string) bool {
		e, valid := parseEntry(key)
		return !valid || p.planned[e.ID]
	})
	if err != nil {
		return err
	}
	if len(existing) > 0 {
		return fmt.Errorf("%w: %s does not list %s; run the prune again, and if it still fails, %s", objcopy.ErrOmitted, p.from.Store.Name(), existing[0], objcopy.OmittedAdvice)
	}
	return nil
}

// refuseOmittedAfter fails if the first entry after an ID names a manifest from that ID on that the destination omits.
func (d *Destination) refuseOmittedAfter(ctx context.Context, entries []Entry, id string) error {
	next := slices.IndexFunc(entries, func(e Entry) bool { return e.ID > id })
	if next < 0 {
		return nil
	}
	h, err := d.header(ctx, entries[next])
	if errors.Is(err, ErrDamaged) || errors.Is(err, segment.ErrVersion) {
		return nil // an unreadable snapshot must not prevent the use of an earlier one
	}
	if err != nil {
		return err
	}
	bucket := objcopy.Search{Store: d.Store, Concurrency: 1}
	existing, err := bucket.Find(ctx, objcopy.Leads{Keys: []string{h.Previous, h.PreviousHour}}, func(key string) bool {
		linked, valid := parseEntry(key)
		return !valid || linked.ID < id || slices.ContainsFunc(entries, func(e Entry) bool { return e.ID == linked.ID })
	})
	if err != nil {
		return err
	}
	omitted, err := bucket.Confirm(ctx, SnapshotsPrefix, existing) // an expired base is listed, but not among the entries
	if err != nil {
		return err
	}
	if len(omitted) > 0 {
		return fmt.Errorf("%w: %s does not list %s; pass a listed snapshot to --snapshot, or %s", objcopy.ErrOmitted, d.Store.Name(), omitted[0], objcopy.OmittedAdvice)
	}
	return nil
}
