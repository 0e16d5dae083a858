package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/storage/objcopy"
)

// A prune deletes the objects that no listed manifest names. So that it notices a manifest that the listing
// omits, each one names the earlier ones that a prune would keep next.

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
