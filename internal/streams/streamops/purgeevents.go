package streamops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// EraseFromEvents completes a purge of prefixes that no stream has. An auditor erases a prefix only
// together with one of its streams.
func (m *Manager) EraseFromEvents(ctx context.Context, prefixes []string) error {
	covered := func(name string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	_, err := m.eraseFromEvents(ctx, func(e catalog.AuditRow) catalog.AuditRow { return journal.EraseName(e, covered) })
	return err
}

// EraseTopicFromEvents is EraseFromEvents for a deleted topic that has no stream. It reports whether an event named it.
func (m *Manager) EraseTopicFromEvents(ctx context.Context, topics topic.Prefix, name string) (named bool, _ error) {
	return m.eraseFromEvents(ctx, func(e catalog.AuditRow) catalog.AuditRow {
		e = journal.EraseName(e, func(stream string) bool { return strings.HasPrefix(stream, topics.Streams(name)) })
		return journal.EraseTopicName(e, func(other string) bool { return other == name })
	})
}

func (m *Manager) eraseFromEvents(ctx context.Context, erase func(catalog.AuditRow) catalog.AuditRow) (erased bool, _ error) {
	for after := int64(0); ; {
		page, err := m.cat.AuditRows(ctx, after, catalog.MaxPage)
		if err != nil {
			return erased, fmt.Errorf("search the events for the purged name: %w", err)
		}
		var changed []catalog.AuditRow
		for _, was := range page {
			after = was.Seq
			if e := erase(was); e != was {
				changed = append(changed, e)
			}
		}
		if err := m.replaceEvents(ctx, changed); err != nil {
			return erased, fmt.Errorf("erase the purged name from events: %w", err)
		}
		erased = erased || len(changed) > 0
		if len(page) < catalog.MaxPage {
			return erased, nil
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
