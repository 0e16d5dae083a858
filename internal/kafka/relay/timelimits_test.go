package relay

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfAnUpload(t *testing.T) {
	limittest.Limit{Usual: time.Second}.Each(t, func(t *testing.T, c *limittest.Case) (inTime bool) {
		inZones(t, func(_ *testing.T, z *zones) {
			z.putTime = c.Takes
			z.start(flow{to: 1, sizes: []int{paysAlone}})
			z.clients.Wait()
			inTime = z.bytesBy(RouteCrossZone) < paysAlone
		})
		return inTime
	})
}

func TestTimeLimitOfADownload(t *testing.T) {
	limittest.Limit{Usual: 3 * time.Second}.Each(t, func(t *testing.T, c *limittest.Case) (inTime bool) {
		inZones(t, func(_ *testing.T, z *zones) {
			z.getTime = c.Takes
			z.start(flow{to: 1, sizes: []int{paysAlone}})
			z.clients.Wait()
			inTime = z.cut.Load() == 0
		})
		return inTime
	})
}
