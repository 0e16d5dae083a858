package streamops

import (
	"context"

	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// ReportLostCommits calls lostcommits.Report for the services, which do not hold the catalog.
func (m *Manager) ReportLostCommits(ctx context.Context, detail string) error {
	return lostcommits.Report(ctx, m.cat, detail)
}
