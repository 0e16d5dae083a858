package forgotten

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const undeleteKeys = statetable.Rebuild + "undeleted/"

// IsUndelete reports whether a cursor's name, or the source of a topic's import, marks a copy from a backup.
func IsUndelete(origin string) bool { return strings.HasPrefix(origin, "undelete:") }

// RecordUndelete notes that a stream receives rows from a backup.
func RecordUndelete(ctx context.Context, cat catalog.Catalog, s *catalog.Stream) error {
	if err := addEntries(ctx, cat, undeleteKeys, []logEntry{{Name: HashOf(s.Name), Before: s.Last.Next()}}); err != nil {
		return fmt.Errorf("record the undelete: %w", err)
	}
	return nil
}

// AnnounceUndelete notes that an undelete is about to create a stream. RecordUndelete replaces the entry.
func AnnounceUndelete(ctx context.Context, cat catalog.Catalog, name string) error {
	if err := addEntries(ctx, cat, undeleteKeys, []logEntry{{Name: HashOf(name)}}); err != nil {
		return fmt.Errorf("record the undelete: %w", err)
	}
	return nil
}

func (e logEntry) isAnnouncement() bool { return e.Before == segment.Pos{} }

// Announced reports whether an undelete into the name was announced, but not recorded.
func (l NameLog) Announced(name string) bool {
	e, ok := l.entries[HashOf(name)]
	return ok && e.isAnnouncement()
}

// HasAnnouncements reports whether Announced is true of any name.
func (l NameLog) HasAnnouncements() bool {
	for _, e := range l.entries {
		if e.isAnnouncement() {
			return true
		}
	}
	return false
}

// LoadUndeletes returns the undeletes of streams. A topic has its undelete as the source of its import.
func LoadUndeletes(ctx context.Context, cat catalog.Catalog) (NameLog, error) {
	l, err := loadLog(ctx, cat, undeleteKeys)
	if err != nil {
		return NameLog{}, fmt.Errorf("list the undeletes: %w", err)
	}
	return l, nil
}
