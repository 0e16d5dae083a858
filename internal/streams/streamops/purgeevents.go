package streamops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// EraseFromEvents completes a purge of prefixes that no stream has. An auditor erases a prefix only
// together with one of its streams.
func (m *Manager) EraseFromEvents(ctx context.Context, prefixes []string) error {
	covered := func(name string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	for after := int64(0); ; {
		page, err := m.cat.AuditRows(ctx, after, catalog.MaxPage)
		if err != nil {
			return fmt.Errorf("search the events for the purged prefix: %w", err)
		}
		var changed []catalog.AuditRow
		for _, was := range page {
			after = was.Seq
			if e := journal.EraseName(was, covered); e != was {
				changed = append(changed, e)
			}
		}
		if err := m.replaceEvents(ctx, changed); err != nil {
			return fmt.Errorf("erase the purged prefix from events: %w", err)
		}
		if len(page) < catalog.MaxPage {
			return nil
		}
	}
}

// replaceEvents also has an auditor replace the bucket's copies. It asks for that before the change,
// in case of a crash, and again after it, because an auditor may have finished meanwhile.
func (m *Manager) replaceEvents(ctx context.Context, events []catalog.AuditRow) error {
	if len(events) == 0 {
		return nil
	}
	if _, err := m.state.UpdateState(ctx, forgotten.MarkUnerased()); err != nil {
		return err
	}
	if _, err := m.cat.ForgetStreams(ctx, catalog.ForgetBatch{Events: events}); err != nil {
		return err
	}
	_, err := m.state.UpdateState(ctx, forgotten.MarkUnerased())
	return err
}
