package forgotten

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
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

// LoadUndeletes returns the undeletes of streams. A topic has its undelete as the source of its import.
func LoadUndeletes(ctx context.Context, cat catalog.Catalog) (NameLog, error) {
	l, err := loadLog(ctx, cat, undeleteKeys)
	if err != nil {
		return NameLog{}, fmt.Errorf("list the undeletes: %w", err)
	}
	return l, nil
}
