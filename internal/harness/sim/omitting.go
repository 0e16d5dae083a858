package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/snapshot"
)

// WithOmittingStore makes the deployment's buckets omit a quarter of the objects with rows from listings,
// without an error. In even seeds, a listing of one stream's or one chain's objects still has them.
func (c Config) WithOmittingStore() Config {
	c.backups.omits = true
	return c
}

func (d *stepStore) omits(prefix, key string) bool {
	cfg := &d.p.sim.cfg
	if !cfg.backups.omits || d.bucket.number == vaultNumber || !snapshot.StoresRows(key) {
		return false
	}
	_, below, _ := strings.Cut(prefix, "/")
	if below != "" && cfg.Seed%2 == 0 {
		return false
	}
	return xxhash.Sum64String(fmt.Sprint(cfg.Seed, key))%4 == 0
}

// refusedShortListing reports whether a read failed because it could not find an omitted object by name either.
func (s *Sim) refusedShortListing(err error) bool {
	return s.cfg.backups.omits && errors.Is(err, bucketindex.ErrIncomplete)
}
