package telemetry

import (
	"context"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// observeMirror asks the catalog only while mirroring is enabled.
func (p *Provider) observeMirror(ctx context.Context, s sink, src *Sources) {
	if src.Mirror == nil {
		return
	}
	enabled := 0.0
	if src.Mirror.Known() == mirrortable.Enabled {
		enabled = 1
	}
	if src.Writer != nil {
		s.put("strandline_mirror_enabled", enabled)
	}
	if src.Chains == nil {
		return
	}
	var oldest float64
	if enabled == 1 {
		ages, read := p.mirrorAges.look(ctx, func(ctx context.Context) (ages []float64, err error) {
			status, err := src.Mirror.Status(ctx)
			for _, e := range status.Extents {
				ages = append(ages, age(status.Now, e.Oldest))
			}
			return ages, err
		})
		if read.IsZero() {
			return
		}
		for _, seconds := range ages {
			oldest = max(oldest, seconds)
		}
	}
	s.put("strandline_mirror_oldest_age_seconds", oldest)
}
