package sitetest

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/limittest"
)

// CheckLimit runs each case of a limit in a site with the case's catalog.
func CheckLimit(t *testing.T, shards uint32, l limittest.Limit, step func(*Site, *limittest.Case) (inTime bool)) {
	t.Helper()
	l.Each(t, func(t *testing.T, c *limittest.Case) (inTime bool) {
		Run(t, shards, func(_ *testing.T, x *Site) {
			x.Cat = c.Catalog(x.Cat)
			inTime = step(x, c)
		})
		return inTime
	})
}
