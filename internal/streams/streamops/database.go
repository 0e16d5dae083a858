package streamops

import (
	"context"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// FormatLevel calls formatlevel.Read for the services, which do not hold the catalog.
func (m *Manager) FormatLevel(ctx context.Context) (formatlevel.Level, error) {
	return formatlevel.Read(ctx, m.cat)
}

// ReportLostCommits calls lostcommits.Report for them.
func (m *Manager) ReportLostCommits(ctx context.Context, detail string) error {
	return lostcommits.Report(ctx, m.cat, detail)
}
